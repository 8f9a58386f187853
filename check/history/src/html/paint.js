// ---- the picture

let pen = chart.getContext('2d');
let hover = null, kept = null;      // { type, i }: what the pointer is on, and what was clicked
const is = (type, i) => (hover && hover.type === type && hover.i === i) || (kept && kept.type === type && kept.i === i);

function line(x0, y0, x1, y1) { pen.moveTo(x0, y0); pen.lineTo(x1, y1); }
function stroke(style, width, path) { pen.strokeStyle = style; pen.lineWidth = width; pen.beginPath(); path(); pen.stroke(); }
function fill(style, x, y, width, height) { pen.fillStyle = style; pen.fillRect(x, y, width, height); }
// Writes a text with an outline in the background colour, so that it is readable in front of lines.
function write(text, x, y, style, font = PLAIN) {
  pen.font = font;
  pen.lineJoin = 'round';
  pen.lineWidth = 3.5;
  pen.strokeStyle = color.ground;
  pen.strokeText(text, x, y);
  pen.fillStyle = style;
  pen.fillText(text, x, y);
}
// Returns the text, or as much of its beginning as fits. Returns an empty text if fewer than three letters fit.
function shortened(text, width) {
  if (text.length > 200) text = text.slice(0, 200);
  const all = pen.measureText(text).width;
  if (all <= width) return text;
  let length = Math.floor(text.length * width / all);
  while (length > 2 && pen.measureText(text.slice(0, length) + '…').width > width) length--;
  return length > 2 ? text.slice(0, length) + '…' : '';
}

function paint() {
  const { width, height } = size;
  fill(color.ground, 0, 0, width, height);
  pen.textBaseline = 'middle';
  pen.save();
  pen.beginPath();
  pen.rect(0, TOP - 4, width, height - TOP + 4);
  pen.clip();
  const visible = rows.filter(row => yOf(row) + row.height > TOP && yOf(row) < height);
  const isBanded = row => !run && Math.round(row.y / row.height) % 2;
  for (const row of visible.filter(isBanded)) fill(color.band, 0, yOf(row), width, row.height);
  paintFaults();
  for (const row of visible) if (run) paintNode(row);
  const highlighted = [], counts = { operations: 0, messages: paintMessages(highlighted) };
  for (const row of visible) {
    counts.operations += paintOperations(row);
    if (run && !row.quiet) paintNotes(row);
  }
  highlighted.forEach(paintMessage);
  paintOrder();
  paintViolation();
  paintHighlights();
  paintSigns();
  for (const row of visible) {
    fill(isBanded(row) ? color.band : color.ground, 0, yOf(row), LABEL - 2, row.height);
    pen.font = row.quiet || !run ? SMALL : BOLD;
    pen.fillStyle = row.quiet || !run ? color.quiet : color.ink;
    pen.fillText(row.lane.name, 4, yOf(row) + row.line, LABEL - 8);
  }
  if (!rows.length) write('Nothing passes the filters', LABEL + 8, TOP + 20, color.quiet);
  if (contentHeight() > room()) fill(color.faint, width - 5, TOP + view.y / contentHeight() * room(), 4, Math.max(room() ** 2 / contentHeight(), 8));
  pen.restore();
  paintTop();
  paintPlots();
  // For screen readers, and for tests.
  chart.setAttribute('aria-label', `${visible.map(row => row.lane.name).join(' ')} over time`);
  chart.dataset.holds = holdRows.map(row => row.name).join(', ');
  chart.dataset.from = view.x;
  chart.dataset.until = view.x + view.width;
  if (!first) at('count').textContent = 'Visible: ' + (run ? counted(counts.messages, 'message') + ', ' : '') + counted(counts.operations, 'operation') + '.';
}

// The times at which a fault is active.
function* activeParts(fault) {
  if (!fault.flap) return yield [fault.from, fault.until];
  for (let time = fault.from; time < fault.until; time += 2 * fault.flap) {
    if (time + fault.flap >= view.x && time <= view.x + view.width) yield [time, Math.min(time + fault.flap, fault.until)];
    if (fault.flap * 2 < view.width / 400) return yield [time, fault.until];
  }
}

// Colours the sides of partitions, and draws a wall between neighbours on different sides.
function paintFaults() {
  for (const fault of faults) {
    if (!fault.sides.length || !fault.isShaded || fault.until < view.x || fault.from > view.x + view.width) continue;
    for (const [from, until] of activeParts(fault)) {
      const x = Math.max(xOf(from), LABEL), width = Math.min(xOf(until), size.width) - x;
      if (width <= 0) continue;
      rows.forEach((row, index) => {
        const side = sideOf(fault, row.place);
        if (side < 0) return;
        fill(color['side' + side % 4], x, yOf(row), width, row.height);
        const next = rows[index + 1], other = next ? sideOf(fault, next.place) : -1;
        if (other < 0 || other === side) return;
        pen.setLineDash([6, 4]);
        stroke(color.bad, 1.5, () => line(x, yOf(next), x + width, yOf(next)));
        pen.setLineDash([]);
      });
    }
  }
}

// The line of a node. Its colour shows the role of the node. It has gaps while the node is down or paused.
function paintNode(row) {
  const { roles, statuses, syncs } = row.lane, y = yOf(row) + row.line, edge = Math.min(view.x + view.width, extent());
  const changes = [{ time: 0, role: '' }, ...roles];
  for (let n = Math.max(0, changes.findLastIndex(change => change.time <= view.x)); n < changes.length && changes[n].time <= edge; n++) {
    const tint = roleColors.get(changes[n].role), x = Math.max(xOf(changes[n].time), LABEL);
    const until = Math.min(n + 1 < changes.length ? changes[n + 1].time : extent(), edge);
    const thick = tint === 'calm' ? 3 : row.quiet ? 5 : 8;
    fill(color[tint], x, y - thick / 2, Math.max(xOf(until) - x, 1), thick);
  }
  let before = -9;
  for (const time of row.quiet ? [] : syncs) {
    const x = xOf(time);
    if (x < LABEL || x - before < 3) continue;
    if (x > size.width) break;
    fill(color.message, before = x, y - 3, 1, 6);
  }
  for (let n = 0; n < statuses.length; n++) {
    const { time, status } = statuses[n];
    const next = statuses[n + 1] ? statuses[n + 1].time : extent();
    if (status === 'up' || next < view.x || time > edge) continue;
    const x = Math.max(xOf(time), LABEL), width = Math.max(Math.min(xOf(next), size.width) - x, 2);
    fill(color.ground, x, y - 6, width, 12);
    const style = status === 'down' ? color.bad : color.message;
    pen.setLineDash(status === 'down' ? [2, 4] : [8, 5]);
    stroke(style, 1.5, () => line(x, y, x + width, y));
    pen.setLineDash([]);
    if (width > 50 && !row.quiet) write(status, x + 8, y, style, SMALL);
  }
}

// Two lines of notes above each node. A note ends where the next one in its line begins.
function paintNotes(row) {
  const top = yOf(row) + 7, lines = [[], []], states = run.states[row.place], atEnd = xOf(extent());
  pen.font = SMALL;
  const inStory = note => story.some(({ item }) => item.type === 'note' && item.i === note.index) || is('note', note.index);
  const visible = row.lane.notes.filter(note => xOf(note.time) >= LABEL - 2 && xOf(note.time) <= size.width);
  // If there are many notes, only those of the story are shown.
  for (const note of visible.length > 8 ? visible.filter(inStory) : visible) {
    const x = xOf(note.time);
    const ends = lines.map(notes => notes.length ? notes[notes.length - 1].end : 0), free = ends[0] <= x ? 0 : ends[1] <= x ? 1 : ends[0] <= ends[1] ? 0 : 1;
    const before = lines[free][lines[free].length - 1];
    if (before && (before.x + 4 > x || (before.isInStory && before.end > x && !inStory(note)))) continue;
    if (before) before.end = Math.min(before.end, x - 6);
    const isInStory = inStory(note);
    pen.font = isInStory ? '600 ' + SMALL : SMALL;
    lines[free].push({ x, note, isInStory, end: x + pen.measureText(noteText(note)).width + 8 });
  }
  const writesState = states && atEnd < size.width - 90;
  // The role at the left edge, if there is room.
  const role = lastBefore(row.lane.roles, valueAt(LABEL)), firstX = Math.min(...lines.flat().map(({ x }) => x), size.width);
  if (role && role.role && row.place < run.servers && firstX > LABEL + 320) write(role.role, LABEL + 6, yOf(row) + row.line - 11, color.quiet, SMALL);
  lines.forEach((notes, number) => {
    for (const { x, end: until, note, isInStory } of notes) {
      const y = top + number * TEXT;
      pen.font = isInStory ? '600 ' + SMALL : SMALL;
      let text = shortened(noteText(note), Math.min(until, writesState ? atEnd - 4 : size.width) - x), place = x;
      // If the text does not fit to the right of the note's time, it is written to the left of this time, if there is
      // room.
      const width = pen.measureText(noteText(note)).width, before = notes.findLast(other => other.x < x);
      if (text !== noteText(note) && x - width - 8 > (before ? before.end : LABEL)) { text = noteText(note); place = x - width; }
      if (text) write(text, place, y, isInStory ? color.ink : color.quiet, pen.font);
      fill(isInStory ? color.ink : color.faint, x, y + 6, 1, yOf(row) + row.line - y - 6);
    }
  });
  if (writesState) writeLines(states, atEnd + 10, yOf(row) + row.line, size.width - atEnd - 14, row.height < 54 ? 2 : 3);
}

// Writes a text in at most `most` lines. The middle of the lines is at the height `y`.
function writeLines(text, x, y, width, most) {
  pen.font = BOLD;
  const lines = [];
  for (let rest = text; rest;) {
    let part = rest;
    while (lines.length < most - 1 && part.includes(' ') && pen.measureText(part).width > width) part = part.slice(0, part.lastIndexOf(' '));
    lines.push(shortened(part, width));
    rest = rest.slice(part.length + 1);
  }
  lines.forEach((line, n) => write(line, x, y + (n - (lines.length - 1) / 2) * 14, color.ink, BOLD));
}

const tints = ['ok', 'fail', 'info'];
function paintOperations(row) {
  const list = row.lane.shown, y = yOf(row) + row.bar, edge = valueAt(size.width), perPixel = view.width / (size.width - LABEL);
  const begin = firstFrom(list, valueAt(LABEL));
  let n = begin;
  for (; n < list.length && left(list[n]) <= edge; n++) {
    const i = list[n], x = xOf(left(i)), width = Math.max(xOf(right(i)) - x, run && !row.quiet ? 2 : 1);
    paintOperation(row, i, x, y, width);
    // Operations within the same pixel are drawn once, unless they are marked.
    if (width < 2.5 && n + 1 < list.length && left(list[n + 1]) < left(i) + perPixel) {
      const next = firstFrom(list, left(i) + perPixel, n + 1);
      for (let m = n + 1; m < next && marked.size; m++) if (marked.has(list[m])) paintOperation(row, list[m], xOf(left(list[m])), y, 1);
      n = Math.max(n, next - 1);
    }
  }
  return Math.max(0, n - begin);
}

function paintOperation(row, i, x, y, width) {
  const isMarked = marked.has(i), height = row.barHeight, isMentioned = mentioned.has(i) || (!!highlight && highlight.operations.includes(i));
  const tint = stuck.has(i) ? color.bad : isMarked ? color.mark : color[tints[outcome[i]]];
  if (isMarked) width = Math.max(width, 4);
  if (outcome[i] === 2 && width > 3) {
    const fade = pen.createLinearGradient(x, 0, x + width, 0);
    fade.addColorStop(.4, tint);
    // `transparent` would mean transparent black, so the colours in between would be dark.
    fade.addColorStop(1, tint + '00');
    pen.fillStyle = fade;
  } else pen.fillStyle = tint;
  pen.fillRect(x, y, width, height);
  if (isMentioned) { pen.strokeStyle = color.mark; pen.lineWidth = 2; pen.strokeRect(x, y, Math.max(width, 3), height); }
  if (is('operation', i)) { pen.strokeStyle = color.ink; pen.lineWidth = 1.5; pen.strokeRect(x - .5, y - .5, width + 1, height + 1); }
  if (row.quiet) return;
  const from = Math.max(x, LABEL), inside = Math.min(x + width, size.width) - from - 8;
  // Short operations have no text. There may be thousands of them, and measuring a text takes longer than everything
  // else.
  if (inside <= 18 && !isMarked && !isMentioned) return;
  pen.font = isMarked ? BOLD : SMALL;
  const text = title(i), fits = pen.measureText(text).width <= inside;
  if (isMarked || isMentioned) {
    const needs = stuck.has(i) ? ': needs ' + stuck.get(i) : '';
    if (fits && !needs && isMarked) { pen.fillStyle = color.strong; pen.fillText(text, from + 4, y + height / 2 + .5); }
    else labelsOfMarks.push({ text: cut(text, highlight ? 44 : 90) + needs, x, end: x + width, y: y + height / 2, below: y + height + 9, tint: stuck.has(i) ? color.bad : color.mark });
  } else {
    pen.fillStyle = color.ink;
    pen.fillText(shortened(text, inside), from + 4, y + height / 2 + .5);
  }
}
let labelsOfMarks = [];

// The texts of marked operations that do not fit into their bars, and a line through the longest legal order.
function paintOrder() {
  for (const { text, x, end: until, y, below, tint } of labelsOfMarks) {
    if (until < LABEL || x > size.width) continue;
    pen.font = BOLD;
    const width = pen.measureText(text).width;
    if (run) write(text, Math.max(LABEL + 4, Math.min(x, size.width - width - 4)), below, tint, BOLD);
    else {
      const place = until + 8 + width > size.width ? Math.max(LABEL + 4, x - width - 8) : Math.max(until, LABEL) + 6;
      fill(color.ground, place - 3, y - 8, width + 6, 16);
      write(text, place, y, tint, BOLD);
    }
  }
  labelsOfMarks = [];
  let value = -Infinity, before = null;
  for (const place of data.longest.length > 1 ? data.longest : []) {
    const i = marks[place].operation, row = rowOf[lane[i]];
    value = Math.max(value, left(i));
    if (!row) continue;
    const point = [xOf(value) + 1, yOf(row) + row.bar + row.barHeight / 2];
    if (before) { stroke(color.ink, 1.5, () => line(...before, ...point)); arrow(before, point, color.ink); }
    before = point;
  }
}

// The vertical lines: the time, the colour and the label of each.
function guides() {
  const all = [];
  if (isComparing() && difference()) all.push([difference().time, color.ink, 'first difference']);
  if (run && run.violation) all.push([moment(), color.bad, run.violation[0]]);
  return all;
}

function paintViolation() {
  for (const [time, style] of guides()) stroke(style, 1.5, () => line(xOf(time), TOP - 4, xOf(time), size.height));
}

// Draws the letters that the story gives to its events.
function paintSigns() {
  const taken = [];
  for (const event of isComparing() && difference() ? [difference(), ...story] : story) {
    const row = rowOf[event.lane];
    let x = xOf(event.time);
    if (!row || (event.item && event.item.type === 'operation') || x < LABEL || x > size.width) continue;
    // Letters of events at nearly the same time are next to each other.
    for (const other of taken) if (other.row === row && Math.abs(other.x - x) < 15) x = other.x + 15;
    taken.push({ row, x });
    const y = yOf(row) + row.line;
    pen.fillStyle = color.ink;
    pen.beginPath();
    pen.arc(x, y, 8, 0, 7);
    pen.fill();
    pen.font = '600 10px system-ui, sans-serif';
    pen.textAlign = 'center';
    pen.fillStyle = color.ground;
    pen.fillText(event.sign, x, y + .5);
    pen.textAlign = 'left';
  }
}

// The axis, the faults and the holds.
function paintTop() {
  fill(color.ground, 0, 0, size.width, TOP - 4);
  const labels = guides().map(([time, style, text]) => ({ x: xOf(time), style, text })).filter(({ x }) => x > LABEL && x < size.width);
  pen.font = BOLD;
  for (const label of labels) label.width = pen.measureText(label.text).width + 8;
  // The label of a line is left of it if there is no room on the right.
  for (const label of labels) label.left = label.x + label.width > Math.min(size.width, ...labels.filter(other => other.x > label.x).map(other => other.x)) ? label.x - label.width : label.x;
  const step = Math.max(1, roundUp(view.width / Math.max(2, (size.width - LABEL) / 110)));
  pen.font = SMALL;
  pen.fillStyle = color.quiet;
  for (let value = Math.ceil(Math.max(valueAt(LABEL), 0) / step) * step; value <= Math.min(valueAt(size.width), extent() * 1.05); value += step) {
    const x = Math.round(xOf(value)) + .5, text = view.byTime ? axisText(value, step) : `event ${Math.round(value)}`;
    stroke(color.line, 1, () => line(x, AXIS - 5, x, AXIS));
    if (!labels.some(label => x + pen.measureText(text).width + 6 > label.left && x < label.left + label.width)) pen.fillText(text, x + 3, AXIS / 2 - 1);
  }
  if (faultTracks) pen.fillText('faults', 4, AXIS + TRACK / 2);
  for (const fault of faults) paintFault(fault);
  paintHolds();
  for (const { x, left: place, style, text } of labels) {
    stroke(style, 1.5, () => line(x, 2, x, TOP));
    write(text, place + 4, AXIS / 2 - 1, style, BOLD);
  }
  stroke(color.line, 1, () => { line(0, TOP - 4.5, size.width, TOP - 4.5); line(LABEL - 1.5, TOP - 4, LABEL - 1.5, size.height); });
}

// Only causes of the violation have a strong colour.
const faultTint = ({ needed }) => needed ? 'bad' : needed === false ? 'line' : 'fault';
function paintFault(fault) {
  const x = Math.max(xOf(fault.from), LABEL), width = Math.max(Math.min(xOf(fault.until), size.width) - x, 2), y = AXIS + fault.track * TRACK;
  if (xOf(fault.until) < LABEL || x > size.width) return;
  fill(color.ground, x - 1, y + 1, 1, TRACK - 3);
  fill(color[faultTint(fault)], x, y + 1, width, TRACK - 3);
  if (is('fault', fault.index)) { pen.strokeStyle = color.ink; pen.strokeRect(x, y + 1, width, TRACK - 3); }
  pen.font = (fault.needed ? '600 ' : '') + SMALL;
  pen.fillStyle = fault.needed ? color.strong : fault.needed === false ? color.quiet : color.ink;
  const event = story.find(({ item }) => item.type === 'fault' && item.i === fault.index), text = (event ? event.sign + '  ' : '') + fault.words.replaceAll('`', '');
  if (width <= 26 && !event) return;
  const next = faults.find(other => other.track === fault.track && other.index > fault.index);
  const free = Math.min(next ? xOf(next.from) : Infinity, size.width) - x - 8, needs = pen.measureText(text).width;
  // The text of a short cause is next to it.
  const isOutside = !!event && needs > width - 8 && free - width > Math.min(needs, width);
  if (isOutside) pen.fillStyle = color.bad;
  pen.fillText(shortened(text, isOutside ? free - width : Math.min(width - 8, free)), x + 5 + (isOutside ? width : 0), y + TRACK / 2);
}

// Formats a time in the unit in which neighbouring labels of the axis differ.
function axisText(ns, step) {
  // If the clock started long ago, like the Unix clock, the labels show the time since the first
  // event.
  const isLate = data.base > 1e15;
  if (!isLate) ns += data.base;
  const [unit, name] = step >= 1e8 ? [1e9, 's'] : step >= 1e5 ? [1e6, 'ms'] : step >= 100 ? [1e3, 'µs'] : [1, 'ns'];
  const digits = unit => Math.max(0, Math.ceil(-Math.log10(step / unit)));
  const text = unit < 1e9 && ns >= unit * 1e3 ? (ns / 1e9).toFixed(Math.min(9, digits(1e9))) + ' s' : +(ns / unit).toFixed(digits(unit)) + ' ' + name;
  return (isLate ? '+' : '') + text;
}

// ---- the overview: the number of operations or messages, the faults, and the position of the view

let overviewPicture = null;
function paintOverview() {
  const small = at('overview').getContext('2d'), width = at('overview').clientWidth, height = OVERVIEW, all = extent(), scale = value => value / all * width;
  if (!overviewPicture) {
    const columns = new Float64Array(Math.max(1, Math.floor(width)));
    const add = value => columns[Math.max(0, Math.min(columns.length - 1, Math.floor(scale(value))))]++;
    for (const i of shownOperations) add(left(i));
    for (let i = 0; i < messages.count; i++) if (shownMessages[i] && !isRoutine(messages.kind[i])) add(messages.sent[i]);
    overviewPicture = { columns, most: columns.reduce((a, b) => Math.max(a, b), 1) };
  }
  small.fillStyle = color.ground;
  small.fillRect(0, 0, width, height);
  small.fillStyle = color.ok;
  overviewPicture.columns.forEach((number, x) => {
    const tall = number ? Math.max(1, number / overviewPicture.most * (height - 8)) : 0;
    small.fillRect(x, height - tall, 1, tall);
  });
  for (const fault of faults) {
    small.fillStyle = color[faultTint(fault)];
    small.fillRect(scale(fault.from), 0, Math.max(1, scale(fault.until - fault.from)), 4);
  }
  for (const i of marked.keys()) {
    small.fillStyle = stuck.has(i) ? color.bad : color.mark;
    small.fillRect(scale(left(i)) - 1, 0, 3, height);
  }
  small.fillStyle = color.mark;
  for (const one of highlights) small.fillRect(scale(one.from) - 1, 6, 2, 6);
  if (moment() !== null) { small.fillStyle = color.bad; small.fillRect(scale(moment()) - 1, 0, 2, height); }
  const x = scale(view.x), wide = Math.max(scale(view.width), 4);
  small.fillStyle = color.ink;
  small.globalAlpha = .1;
  small.fillRect(x, 0, wide, height);
  small.globalAlpha = 1;
  small.strokeStyle = color.ink;
  small.strokeRect(x + .5, .5, wide - 1, height - 1);
}
