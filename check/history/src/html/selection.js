// ---- what the pointer is on, and what is selected

function distance(x, y, x0, y0, x1, y1) {
  const dx = x1 - x0, dy = y1 - y0, along = Math.max(0, Math.min(1, ((x - x0) * dx + (y - y0) * dy) / (dx * dx + dy * dy || 1)));
  return Math.hypot(x - x0 - along * dx, y - y0 - along * dy);
}

function find(x, y) {
  if (x < LABEL) return null;
  const fault = faults.findLast(one => y >= AXIS + one.track * TRACK && y < AXIS + (one.track + 1) * TRACK && x >= xOf(one.from) - 2 && x <= Math.max(xOf(one.until), xOf(one.from) + 3));
  if (fault) return { type: 'fault', i: fault.index };
  const hold = y < TOP ? holdAt(x, y) : undefined;
  if (hold) return { type: 'hold', i: hold.index };
  const diamond = highlights.find(one => { const place = highlightPlace(one); return place && Math.hypot(place[0] - x, place[1] - y) < 7; });
  if (diamond && y >= TOP) return { type: 'mark', i: diamond.index };
  const row = rows.find(one => y >= yOf(one) && y < yOf(one) + one.height);
  if (y < TOP || !row) return null;
  const inRow = y - yOf(row);
  if (inRow >= row.bar - 2 && inRow <= row.bar + row.barHeight + 2) {
    const i = operationAt(row, x);
    if (i >= 0) return { type: 'operation', i };
  }
  if (!row.quiet && inRow < row.line - 5) {
    // The text of a note begins at the position of its time, and may be long.
    const i = notes.findLastIndex(note => note.lane === row.place && xOf(note.time) <= x + 4 && x < xOf(note.time) + 220);
    if (i >= 0) return { type: 'note', i };
  }
  let best = null, nearest = 5;
  for (let i = 0; i < messages.count; i++) {
    const sender = rowOf[messages.from[i]], receiver = rowOf[messages.to[i]];
    if (!shownMessages[i] || !sender || !receiver) continue;
    const x0 = xOf(messages.sent[i]), x1 = xOf(messages.ended[i]);
    if (x0 > x + 5 || x1 < x - 5) continue;
    const away = distance(x, y, x0, yOf(sender) + sender.line, x1, yOf(receiver) + receiver.line) - (important.has(i) ? 2 : 0);
    if (away < nearest) { nearest = away; best = { type: 'message', i }; }
  }
  return best || (run ? { type: 'node', i: row.place, time: valueAt(x) } : null);
}

function operationAt(row, x) {
  const list = row.lane.shown, reach = view.width / (size.width - LABEL) * 3, value = valueAt(x);
  let best = -1, nearest = Infinity;
  for (let n = firstFrom(list, value - reach); n < list.length && left(list[n]) <= value + reach; n++) {
    const i = list[n], away = Math.max(left(i) - value, value - right(i), 0) - (marked.has(i) ? reach : 0);
    if (away < nearest) { best = i; nearest = away; }
  }
  return best;
}

const outcomes = ['answered', 'did not happen', 'unknown: may take effect at any later time, or never'];
function describe({ type, i, time }) {
  const name = place => lanes[place].name;
  if (type === 'operation') {
    const lines = [longWords(data.what[i]), `${run ? `client operation at ${name(lane[i])}` : `operation ${i}`} by p${process[i]}, ${outcomes[outcome[i]]}`];
    if (marked.has(i)) lines.push(`contradicts the others: number ${marked.get(i) + 1}${marks[marked.get(i)].optional ? ', need not take effect' : ''}`);
    if (stuck.has(i)) lines.push(`needs ${stuck.get(i)}`);
    if (mentioned.has(i)) lines.push('mentioned in the explanation');
    const clock = ns => seconds(ns + data.base);
    if (data.timed) lines.push(data.open[i] ? `from ${clock(start[i])}, never ended` : `${clock(start[i])} to ${clock(end[i])} (${duration(end[i] - start[i])})`);
    if (!run) lines.push(data.open[i] ? `event ${from[i]}` : `events ${from[i]} and ${to[i]}`);
    return lines.join('\n');
  }
  if (type === 'message') {
    const fate = messages.fate[i], took = duration(messages.ended[i] - messages.sent[i]);
    const result = fate === 0 ? `arrived after ${took}` : fate === 1 ? 'still in flight at the end' : `lost: ${texts[fate - 2]}`;
    return `${texts[messages.kind[i]]} from ${name(messages.from[i])} to ${name(messages.to[i])}\nsent at ${seconds(messages.sent[i])}, ${result}\n${hasLogs ? texts[messages.text[i]] : tidy(texts[messages.text[i]])}`;
  }
  if (type === 'fault') {
    const { from, until, words: text, needed } = faults[i];
    const effect = moment() === null ? '' : needed === null ? '\nnot proven to be a cause' : needed ? '\nwithout it, nothing is violated' : '\nthe violation also happens without it';
    return `${text}\n${seconds(from)} to ${seconds(until)}${effect}`;
  }
  if (type === 'hold') {
    const { node, name: what, detail, from, until, left_ns: rest } = holds[i];
    return `${name(node)} holds ${what}${detail && ', ' + detail}\n${seconds(from)} to ${seconds(until)}${rest ? `, and for another ${duration(rest)} by its own clock` : ''}`;
  }
  if (type === 'mark') return `${highlights[i].kind}: ${highlights[i].words}\nat ${seconds(highlights[i].from)}`;
  if (type === 'throughput') return describeThroughput(time);
  if (type === 'note') return `${name(notes[i].lane)} ${notes[i].lines.join(hasLogs ? '\n' : ', ')}\nat ${seconds(notes[i].time)}`;
  const { roles, statuses } = lanes[i], role = lastBefore(roles, time), status = lastBefore(statuses, time), note = lastBefore(lanes[i].notes, time);
  const state = status && status.status !== 'up' ? status.status : role ? role.role : '';
  return `${name(i)}${state ? `: ${state}` : ''} at ${seconds(time)}${note ? `\nlast note: ${noteText(note)}` : ''}`;
}

// Returns the time and the lanes of an item, or undefined if there is no such item.
function locate({ type, i, time }) {
  const found = (item, since, places) => item === undefined ? undefined : { time: since(), places: places() };
  if (type === 'operation') return found(lane[i], () => left(i), () => [lane[i]]);
  if (type === 'message') return found(run ? messages.sent[i] : undefined, () => messages.ended[i], () => [messages.to[i], messages.from[i]]);
  if (type === 'fault') return found(faults[i], () => faults[i].from, () => faults[i].nodes.length === 1 ? faults[i].nodes : []);
  if (type === 'note') return found(notes[i], () => notes[i].time, () => [notes[i].lane]);
  if (type === 'hold') return found(holds[i], () => Math.min(holds[i].until, moment() ?? Infinity), () => [holds[i].node]);
  if (type === 'mark') return found(highlights[i], () => highlights[i].from, () => [...highlights[i].nodes].reverse());
  return type === 'node' && Number.isFinite(time) ? found(lanes[i], () => time, () => [i]) : undefined;
}

// Shows the details of an item, and leaves the view as it is.
function keep(item) {
  kept = item;
  at('detail').textContent = item ? describe(item) : 'Click something in the picture to keep its details here.';
  at('detail').className = item ? 'kept' : '';
  draw();
}

// Shows the details of an item, and moves to its time and its row.
function select(item) {
  const place = locate(item);
  if (!place) return;
  keep(item);
  if (item.type === 'mark') stress(highlights[item.i]);
  if (place.time < view.x || place.time > view.x + view.width) move(place.time - view.width / 2, view.width);
  reveal(place.places);
}

// Makes a highlight the subject of the page. A violation keeps its nodes.
function stress(one) {
  highlight = one;
  if (moment() === null) {
    for (const set of [involved, important, revealed]) set.clear();
    for (const node of one.nodes) involved.add(node);
    for (const answer of one.operations.map(answerTo).filter(i => i >= 0)) {
      important.add(answer);
      involved.add(messages.from[answer]);
    }
    showHighlight(one);
  }
  arrangeAll();
  show(...highlightView(one), 30, 30);
}

// Selects the next or previous note, fault, highlight or marked operation.
function step(direction) {
  const items = [...notes.filter(note => rowOf[note.lane]).map(note => ({ type: 'note', i: note.index, time: note.time })),
    ...faults.map((fault, i) => ({ type: 'fault', i, time: fault.from })), ...highlights.map((one, i) => ({ type: 'mark', i, time: one.from })),
    ...[...marked.keys()].map(i => ({ type: 'operation', i, time: left(i) }))];
  items.sort((a, b) => a.time - b.time);
  const selected = kept ? items.findIndex(({ type, i }) => type === kept.type && i === kept.i) : -1;
  const now = selected >= 0 ? selected : items.findIndex(item => item.time >= view.x) - direction;
  const next = items[Math.max(0, Math.min(items.length - 1, now + direction))];
  if (next) select(next);
}
