// ---- the messages

function paintMessages(highlighted) {
  if (!messages.count) return 0;
  const { sent, ended, from, to, kind, fate } = messages, since = view.x, until = view.x + view.width;
  const scale = (size.width - LABEL) / view.width, heights = lanes.map((_, place) => rowOf[place] ? yOf(rowOf[place]) + rowOf[place].line : NaN);
  const begin = firstSent(since - messages.longest), stop = firstSent(until);
  const isVisible = i => shownMessages[i] && ended[i] >= since && heights[from[i]] === heights[from[i]] && heights[to[i]] === heights[to[i]];
  let count = 0;
  for (let i = begin; i < stop; i++) if (isVisible(i)) count++;
  // Lines that are closer than this, in pixels, are drawn once. The gap is larger if there are many messages.
  const gap = count > 20_000 ? 6 : count > 3000 ? 2 : .7;
  const lastX = new Float64Array(lanes.length * lanes.length * 2).fill(-99);
  const routine = new Path2D(), rare = new Path2D(), lost = new Path2D(), unrelated = new Path2D(), labels = [];
  for (let i = begin; i < stop; i++) {
    if (!isVisible(i)) continue;
    const x0 = LABEL + (sent[i] - since) * scale, x1 = LABEL + (ended[i] - since) * scale, pair = (from[i] * lanes.length + to[i]) * 2;
    if (x0 - lastX[pair] < gap && Math.abs(x1 - lastX[pair + 1]) < gap && !important.has(i)) continue;
    lastX[pair] = x0;
    lastX[pair + 1] = x1;
    const sender = rowOf[from[i]], receiver = rowOf[to[i]], y0 = heights[from[i]], y1 = heights[to[i]];
    if (fate[i] > 1) {
      // A lost message ends with a cross: at the wall of a partition, or a short distance from the sender.
      const wall = wallBetween(sender, receiver, sent[i]);
      const x = x0 + Math.min(3, x1 - x0), y = wall ?? y0 + Math.sign(y1 - y0) * Math.min(22, Math.abs(y1 - y0) * .5);
      lost.moveTo(x0, y0); lost.lineTo(x, y);
      lost.moveTo(x - 2.5, y - 2.5); lost.lineTo(x + 2.5, y + 2.5);
      lost.moveTo(x - 2.5, y + 2.5); lost.lineTo(x + 2.5, y - 2.5);
      continue;
    }
    const quietEnds = sender.quiet + receiver.quiet;
    const path = quietEnds === 2 ? unrelated : quietEnds || isRoutine(kind[i]) ? routine : rare;
    path.moveTo(x0, y0);
    path.lineTo(x1, y1);
    if (path === rare && labels.length < 400) labels.push([i, x0, y0, x1, y1]);
  }
  pen.lineWidth = 1;
  const density = Math.min(1, 150 / (count + 1));
  const styles = [[unrelated, color.message, .04 + .2 * density], [routine, color.message, .08 + .3 * density], [rare, color.message, .15 + .7 * density],
    [lost, color.bad, .2 + .3 * density]];
  for (const [path, style, alpha] of styles) {
    pen.globalAlpha = alpha;
    pen.strokeStyle = style;
    pen.stroke(path);
  }
  pen.globalAlpha = 1;
  if (labels.length < 25 && !important.size) paintMessageNames(labels);
  const chosen = [hover, kept].filter(item => item && item.type === 'message').map(item => item.i);
  for (const i of new Set([...important, ...chosen])) if (i >= begin && i < stop && isVisible(i)) highlighted.push(i);
  return count;
}

// Returns the index of the first message that was sent at this time or later.
function firstSent(time) {
  let low = 0, high = messages.count;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (messages.sent[middle] < time) low = middle + 1; else high = middle;
  }
  return low;
}

// The height at which a partition stops messages between two rows, or undefined.
function wallBetween(sender, receiver, time) {
  const fault = faults.find(one => one.sides.length && one.from <= time && time <= one.until);
  if (!fault) return undefined;
  const step = Math.sign(receiver.y - sender.y), side = sideOf(fault, sender.place);
  for (let n = rows.indexOf(sender); side >= 0 && n !== rows.indexOf(receiver); n += step) {
    const next = rows[n + step], other = sideOf(fault, next.place);
    if (other >= 0 && other !== side) return yOf(step > 0 ? next : rows[n]);
  }
  return undefined;
}

// Writes the kinds of rare messages next to their lines, where there is room.
function paintMessageNames(labels) {
  const taken = [];
  for (const [i, x0, y0, x1, y1] of labels) {
    const text = texts[messages.kind[i]], x = (x0 + x1) / 2 + 4, y = (y0 + y1) / 2;
    pen.font = SMALL;
    const width = pen.measureText(text).width;
    if (x < LABEL || x + width > xOf(extent()) || important.has(i) || taken.some(box => Math.abs(box.y - y) < 12 && x < box.x + box.width + 4 && box.x < x + width + 4)) continue;
    taken.push({ x, y, width });
    write(text, x, y, color.quiet, SMALL);
  }
}

function paintMessage(i) {
  const sender = rowOf[messages.from[i]], receiver = rowOf[messages.to[i]];
  const begin = [xOf(messages.sent[i]), yOf(sender) + sender.line], stop = [xOf(messages.ended[i]), yOf(receiver) + receiver.line];
  // Only a message that is itself the problem is red and has a label.
  const isPlain = marks.length > 0 || moment() === null || !!subject, tint = is('message', i) || isPlain ? color.ink : color.bad;
  pen.setLineDash(messages.fate[i] > 1 ? [3, 4] : []);
  stroke(tint, 2, () => line(...begin, ...stop));
  pen.setLineDash([]);
  if (arrived(i)) arrow(begin, stop, tint);
  if (isPlain && !is('message', i)) return;
  const text = `${texts[messages.kind[i]]}, ${duration(messages.ended[i] - messages.sent[i])}`;
  pen.font = BOLD;
  const part = begin[0] < LABEL ? .75 : .4, x = begin[0] + (stop[0] - begin[0]) * part, width = pen.measureText(text).width;
  write(text, x + width + 8 > size.width ? x - width - 8 : x + 8, begin[1] + (stop[1] - begin[1]) * part, tint, BOLD);
}

function arrow([x0, y0], [x1, y1], style) {
  const length = Math.hypot(x1 - x0, y1 - y0);
  if (length < 12) return;
  const dx = (x1 - x0) / length, dy = (y1 - y0) / length, x = x1 - dx * 4, y = y1 - dy * 4;
  pen.fillStyle = style;
  pen.beginPath();
  pen.moveTo(x, y);
  pen.lineTo(x - dx * 9 - dy * 4, y - dy * 9 + dx * 4);
  pen.lineTo(x - dx * 9 + dy * 4, y - dy * 9 - dx * 4);
  pen.fill();
}
