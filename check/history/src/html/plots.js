// ---- latency and throughput, on the time axis of the messages

const CAPTION = 18, LATENCY = 66, THROUGHPUT = 36;
const plotsHeight = () => view.byTime && total ? 2 * CAPTION + LATENCY + THROUGHPUT + 4 : 0;
const outcomeTints = ['second', 'message', 'unsure'];

// The latency has a logarithmic scale between two powers of ten, and a line for zero below it. Two runs share the scale.
const latencyOf = i => end[i] - start[i];
for (let i = 0; i < total; i++) {
  latencies.hasZero ||= latencyOf(i) === 0;
  if (latencyOf(i) === 0) continue;
  latencies.low = Math.min(latencies.low, Math.floor(Math.log10(latencyOf(i))));
  latencies.high = Math.max(latencies.high, Math.floor(Math.log10(latencyOf(i))) + 1);
}
function latencyY(ns) {
  const height = LATENCY - 8;
  if (ns === 0) return CAPTION + 4 + height;
  return CAPTION + 4 + (latencies.high - Math.log10(ns)) / (latencies.high - latencies.low) * (latencies.hasZero ? height - 12 : height);
}

// Each type of operation has a shape, given as the corners of a polygon. Rare types share the last one.
const SHAPES = [
  [[-1, -1], [1, -1], [1, 1], [-1, 1]], [[0, -1.4], [1.4, 1.1], [-1.4, 1.1]], [[0, -1.5], [1.5, 0], [0, 1.5], [-1.5, 0]], [[0, 1.4], [1.4, -1.1], [-1.4, -1.1]],
  [[-1.7, -.5], [1.7, -.5], [1.7, .5], [-1.7, .5]], [[-.5, -1.7], [.5, -1.7], [.5, 1.7], [-.5, 1.7]],
];
const shapeOfType = new Map((first || { types }).types.map((type, place) => [type, Math.min(place, SHAPES.length - 1)]));
const shapeOf = i => shapeOfType.get(typeNames[data.what[i]]) ?? SHAPES.length - 1;
function paintShape(shape, x, y, radius) {
  pen.beginPath();
  for (const [dx, dy] of SHAPES[shape]) pen.lineTo(x + dx * radius, y + dy * radius);
  pen.fill();
}

function paintPlots() {
  if (!plotsHeight()) return;
  const chartPen = pen;
  pen = plots.getContext('2d');
  pen.textBaseline = 'middle';
  fill(color.ground, 0, 0, size.width, plotsHeight());
  for (const [top, height] of [[CAPTION, LATENCY], [2 * CAPTION + LATENCY, THROUGHPUT]]) paintPlotGround(top, height);
  paintLatency();
  paintThroughput(2 * CAPTION + LATENCY);
  pen = chartPen;
}

// Shades the faults. One path for all of them keeps overlapping faults from getting darker and darker.
function paintPlotGround(top, height) {
  for (const [isCause, style, alpha] of [[false, color.message, .14], [true, color.bad, .12]]) {
    pen.beginPath();
    for (const fault of faults) {
      const x = Math.max(xOf(fault.from), LABEL);
      if (fault.isShaded && !!fault.needed === isCause && xOf(fault.until) >= LABEL) pen.rect(x, top, Math.max(xOf(fault.until) - x, 1), height);
    }
    pen.globalAlpha = alpha;
    pen.fillStyle = style;
    pen.fill();
  }
  pen.globalAlpha = 1;
  stroke(color.faint, 1, () => { line(LABEL - 1.5, top, LABEL - 1.5, top + height); line(LABEL - 1.5, top + height + .5, size.width, top + height + .5); });
  if (moment() !== null && xOf(moment()) > LABEL) fill(color.bad, xOf(moment()) - .75, top, 1.5, height);
}

function scaleText(text, y) {
  pen.textAlign = 'right';
  write(text, LABEL - 6, y, color.quiet, SMALL);
  pen.textAlign = 'left';
}

// Writes the caption of a plot, and a legend after it. Each entry is a text, a shape and a colour.
function paintCaption(text, y, entries) {
  write(text, LABEL, y, color.ink, '600 ' + SMALL);
  let x = LABEL + pen.measureText(text).width + 18;
  for (const [name, shape, tint] of entries) {
    pen.fillStyle = color[tint];
    paintShape(shape, x, y, 3);
    write(name, x + 8, y, color.quiet, SMALL);
    x += pen.measureText(name).width + 22;
  }
}

function paintLatency() {
  const named = [...shapeOfType].slice(0, SHAPES.length), hasMore = shapeOfType.size > SHAPES.length;
  paintCaption('latency of operations', CAPTION / 2 + 1, named.map(([type, shape]) => [hasMore && shape === SHAPES.length - 1 ? 'others' : cut(type, 16), shape, 'quiet']));
  if (latencies.hasZero) scaleText('0', latencyY(0));
  for (let power = latencies.high; power >= latencies.low; power -= Math.ceil((latencies.high - latencies.low) / (latencies.hasZero ? 3 : 4))) {
    fill(color.line, LABEL, Math.round(latencyY(10 ** power)), size.width, 1);
    scaleText(duration(10 ** power), latencyY(10 ** power));
  }
  // Equal points that are next to each other are drawn once.
  const drawn = new Set(), cell = shownOperations.length > 5000 ? 4 : 2;
  let count = 0;
  for (const i of shownOperations) {
    const x = xOf(start[i]);
    if (x < LABEL || x > size.width) continue;
    count++;
    const y = latencyY(latencyOf(i)), place = ((Math.round(x / cell) * 100 + Math.round(y / cell)) * 3 + outcome[i]) * SHAPES.length + shapeOf(i);
    if (drawn.has(place)) continue;
    drawn.add(place);
    pen.fillStyle = color[outcomeTints[outcome[i]]];
    paintShape(shapeOf(i), x, y, 2);
  }
  plots.dataset.points = count;
  const chosen = [hover, kept].filter(item => item && item.type === 'operation').map(item => item.i);
  for (const i of [...marked.keys(), ...(highlight ? highlight.operations : []), ...chosen])
    if (xOf(start[i]) >= LABEL) stroke(chosen.includes(i) ? color.ink : color.mark, 1.5, () => pen.arc(xOf(start[i]), latencyY(latencyOf(i)), 5.5, 0, 7));
}

// Counts the operations that end in each part of the visible time, by outcome.
function throughput() {
  const step = roundUp(view.width / 60), base = Math.floor(view.x / step);
  const bins = Array.from({ length: Math.ceil(view.width / step) + 1 }, () => [0, 0, 0]);
  for (const i of shownOperations) {
    const bin = bins[Math.floor(end[i] / step) - base];
    if (bin && !data.open[i]) bin[outcome[i]]++;
  }
  return { step, base, bins };
}

function paintThroughput(top) {
  const { step, base, bins } = throughput(), most = Math.max(1, ...bins.map(bin => bin[0] + bin[1] + bin[2]));
  paintCaption('operations per second', top - CAPTION / 2 + 1, ['answered', 'failed', 'unknown'].map((name, index) => [name, 0, outcomeTints[index]]));
  scaleText((+(most / step * 1e9).toPrecision(3)).toLocaleString('en'), top + 4);
  scaleText('0', top + THROUGHPUT - 3);
  bins.forEach((bin, n) => {
    const x = Math.max(xOf((base + n) * step), LABEL), width = xOf((base + n + 1) * step) - x - 1;
    let y = top + THROUGHPUT;
    if (width > 0) bin.forEach((count, index) => { const height = count / most * THROUGHPUT; fill(color[outcomeTints[index]], x, y -= height, width, height); });
  });
}

// Returns the operation or the bar of the throughput at this place.
function findInPlots(x, y) {
  if (x < LABEL) return null;
  if (y > CAPTION + LATENCY + 4) return { type: 'throughput', time: valueAt(x) };
  let best = null, nearest = 7;
  for (const i of shownOperations) {
    const away = Math.abs(xOf(start[i]) - x) < nearest ? Math.hypot(xOf(start[i]) - x, latencyY(latencyOf(i)) - y) : nearest;
    if (away < nearest) { nearest = away; best = { type: 'operation', i }; }
  }
  return best;
}

function describeThroughput(time) {
  const { step, base, bins } = throughput(), n = Math.floor(time / step), [ok, failed, unknown] = bins[n - base] || [0, 0, 0];
  return `${ok} answered, ${failed} failed, ${unknown} unknown\nin the ${duration(step)} from ${seconds(n * step + data.base)}`;
}
