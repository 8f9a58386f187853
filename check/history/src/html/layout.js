// ---- what is shown, and where

const AXIS = 20, TRACK = 17, TEXT = 13;
// The width of the names. Those of hosts can be long.
const LABEL = pageRun ? Math.min(160, pageData.lanes.reduce((most, name) => Math.max(most, 8 + name.length * 7.5), 76)) : 76;
// If more lanes than this have nothing to do with the violation, most of them are hidden at first.
const QUIET_MAX = 7;
let rows = [];        // the visible lanes from top to bottom
let rowOf = [];       // the row of each lane, or undefined
let shownOperations = [];
const shownMessages = new Uint8Array(messages.count);
const revealed = new Set();     // hidden lanes that a selection has made visible
let size = { width: 0, height: 0 };
// The faults and the holds are above the lanes. These are the heights at which the holds and the lanes begin.
let holdsTop = AXIS, TOP = AXIS + 4;

// The faults share a few tracks. The causes of the violation get the first tracks, so that no other fault covers them.
let faultTracks = 0;
for (const isCause of [true, false]) {
  const ends = [], most = isCause || !faultTracks ? 3 : 2;
  for (const fault of faults.filter(one => !!one.needed === isCause)) {
    let track = ends.findIndex(until => until < fault.from);
    if (track < 0) track = Math.min(ends.length, most - 1);
    ends[track] = Math.max(ends[track] || 0, fault.until);
    fault.track = faultTracks + track;
  }
  faultTracks += ends.length;
}

const sideOf = (fault, place) => fault.sides.findIndex(side => side.includes(place));
// The partition that matters most in the first view. The nodes of each side are next to each other.
function mainPartition() {
  const [since, until] = firstView() || [0, -1];
  const partitions = faults.filter(fault => fault.sides.length && fault.isShaded && fault.from <= until && fault.until >= since);
  return partitions.find(fault => fault.needed) || partitions[0];
}

function filter() {
  const key = at('key').value.trim(), text = at('text').value.toLowerCase(), only = at('only').checked, kind = at('kind').value, type = at('type').value;
  const wanted = at('process').value.trim().replace(/^p/, '');
  const keyIndex = key === '' ? null : keys.get(key) ?? -1;
  const fitting = text === '' ? null : data.words.map((_, what) => longWords(what).toLowerCase().includes(text));
  const fittingTexts = text === '' ? null : texts.map(word => word.toLowerCase().includes(text)), withKey = key === '' ? null : texts.map(word => word.includes(key));
  for (const one of lanes) one.shown = [];
  shownOperations = [];
  for (let i = 0; i < total; i++) {
    if (only && !marked.has(i) && !mentioned.has(i)) continue;
    if (keyIndex !== null && !(Array.isArray(about[i]) ? about[i].includes(keyIndex) : about[i] === keyIndex)) continue;
    if (wanted !== '' && String(process[i]) !== wanted) continue;
    if ((fitting && !fitting[data.what[i]]) || (type !== '' && typeNames[data.what[i]] !== type)) continue;
    lanes[lane[i]].shown.push(i);
    shownOperations.push(i);
  }
  for (let i = 0; i < messages.count; i++) {
    shownMessages[i] = kind !== 'none' && (kind === '' || texts[messages.kind[i]] === kind) && (!only || important.has(i))
      && (!fittingTexts || fittingTexts[messages.text[i]]) && (!withKey || withKey[messages.text[i]]);
  }
}

// Places the lanes below each other. The second run has the same rows as the first one, if it has the same nodes.
function arrange() {
  arrangeHolds();
  holdsTop = AXIS + Math.max(...shownPictures().map(picture => picture.faultTracks)) * TRACK;
  TOP = holdsTop + holdsHeight() + 4;
  rows = first && first.lanes.length === lanes.length ? first.rows().map(row => ({ ...row, lane: lanes[row.place] })) : ownRows();
  rowOf = [];
  for (const row of rows) rowOf[row.place] = row;
  layout();
}

// Lanes that the violation does not concern are small. If there are many, they come last and are hidden at first.
function ownRows() {
  const names = at('node').value.split(/[\s,]+/).filter(Boolean), partition = mainPartition();
  const isQuiet = place => !!run && involved.size > 0 && !involved.has(place) && !names.length;
  const order = lanes.map((_, place) => place), quiet = order.filter(isQuiet), areMany = quiet.length > QUIET_MAX;
  const manyServers = areMany && quiet.filter(place => place < run.servers).length > QUIET_MAX - 2;
  const hidden = new Set(areMany ? quiet.filter(place => manyServers || place >= run.servers) : []);
  // Clients come after all servers, but the drivers of a system stay on their side.
  const isLate = place => run.extras.node_nouns.length ? sideOf(partition, place) < 0 : place >= run.servers;
  const group = place => (hidden.has(place) ? 1e6 : 0) + (partition ? sideOf(partition, place) + (isLate(place) ? 1000 : 0) : 0);
  order.sort((a, b) => group(a) - group(b) || a - b);
  if (!first) {
    at('restbox').hidden = !hidden.size;
    at('restcount').textContent = counted(hidden.size, run && run.extras.node_nouns.length ? 'more host' : manyServers ? 'more node' : 'more client');
  }
  const made = [];
  for (const place of order) {
    const one = lanes[place], isWanted = run ? (!names.length || names.includes(one.name)) && (!hidden.has(place) || at('rest').checked) : one.shown.length > 0;
    if (!isWanted && !revealed.has(place)) continue;
    const row = { place, lane: one, y: 0, quiet: isQuiet(place) && !revealed.has(place) };
    if (!run) Object.assign(row, { bar: 3, barHeight: 18, height: 24, line: 12 });
    else if (row.quiet) Object.assign(row, { line: 7, bar: 11, barHeight: 5, height: one.ops.length ? 18 : 14 });
    else {
      row.line = 8 + (one.notes.length ? 2 * TEXT : run.states[place] ? TEXT : 0);
      Object.assign(row, { bar: row.line + 7, barHeight: 16, height: row.line + (one.ops.length ? 28 : 14) });
    }
    made.push(row);
  }
  // If there are few lanes, they fill the height of the window, so that messages are easy to see.
  const share = row => row.quiet ? .4 : 1, sum = value => made.reduce((all, row) => all + value(row), 0);
  const free = innerHeight - (chart.getBoundingClientRect().top + scrollY) - plotsHeight() - 56;
  const spare = run ? Math.max(0, Math.min(34, (free - TOP - sum(row => row.height)) / Math.max(1, sum(share)))) : 0;
  let y = 0;
  for (const row of made) {
    row.y = y;
    y += row.height += spare * share(row);
  }
  return made;
}
const contentHeight = () => rows.length ? last(rows).y + last(rows).height : 60;
const room = () => size.height - TOP;

function layout() {
  const most = isPrinting() ? Infinity : Math.max(260, innerHeight - 200 - TOP);
  size = { width: chart.clientWidth, height: TOP + Math.min(contentHeight(), most) };
  resize(chart, size.width, size.height);
  plots.hidden = !plotsHeight();
  resize(plots, size.width, plotsHeight());
  if (!first) scrollTo(view.y);
}

function scrollTo(y) { view.y = Math.max(0, Math.min(y, contentHeight() - room())); draw(); }

// Makes these lanes visible, and scrolls to the first one.
function reveal(places) {
  const missing = places.filter(place => !rowOf[place] || rowOf[place].quiet);
  for (const place of missing) revealed.add(place);
  if (missing.length) arrangeAll();
  const row = rowOf[places[0]];
  if (!row) return;
  if (row.y < view.y || row.y + row.height > view.y + room()) scrollTo(row.y + row.height / 2 - room() / 2);
  const y = chart.getBoundingClientRect().top + yOf(row);
  if (y < 0 || y + row.height > innerHeight) scrollBy(0, y - innerHeight / 2);
}

// Shows a part of the run, with a margin in pixels on each side.
function show(since, until, before, after) {
  const plot = Math.max(size.width - LABEL, 100), inner = Math.max(plot - before - after, plot / 3);
  const perPixel = Math.max(until - since, view.byTime ? 1000 : 2) / inner;
  move(since - perPixel * before, perPixel * plot);
}
// The final states of the nodes are written to the right of the end of the run.
const stateWidth = () => run && run.states.length ? Math.min(190, size.width / 4) : run ? 60 : 12;
function showAll() { show(0, widestExtent(), 12, stateWidth()); }
function showFirstView() {
  const part = firstView();
  if (!part) return showAll();
  // Both runs are equal until their first difference, so a comparison starts there.
  if (isComparing() && run.difference) part[0] = Math.min(part[0], difference().time);
  const after = moment() === null ? 30 : part[1] >= extent() * .999 ? Math.max(stateWidth(), 130) : Math.min(run ? 130 : 260, size.width / 3);
  show(...part, 30, after);
  const row = rows.find(one => involved.has(one.place));
  scrollTo(row && row.y + row.height > room() ? row.y - 30 : 0);
}

const xOf = value => LABEL + (value - view.x) / view.width * (size.width - LABEL);
const valueAt = x => view.x + (x - LABEL) / (size.width - LABEL) * view.width;
const yOf = row => TOP + row.y - view.y;

// Returns the index of the first operation of a lane that ends at `value` or later. The operations of a lane do not
// overlap.
function firstFrom(list, value, low = 0) {
  let high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (right(list[middle]) < value) low = middle + 1; else high = middle;
  }
  return low;
}
