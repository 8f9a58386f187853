// ---- what the pictures of both runs share

const PLAIN = '12px system-ui, sans-serif', BOLD = '600 ' + PLAIN, SMALL = '11px system-ui, sans-serif', OVERVIEW = 24;
const TINTS = ['ground', 'ink', 'quiet', 'faint', 'line', 'band', 'bad', 'fault', 'mark', 'ok', 'fail', 'info', 'unsure', 'hold', 'held', 'strong', 'message', 'lead', 'second',
  'calm', 'other1', 'other2', 'other3', 'side0', 'side1', 'side2', 'side3'];
const pageData = JSON.parse(at('data').textContent), pageRun = pageData.run, headline = at('headline').textContent;
const color = {}, roleColors = new Map([['', 'calm']]), latencies = { low: Infinity, high: -Infinity, hasZero: false };
const view = { x: 0, width: 1, y: 0, byTime: pageData.timed };
const main = createPicture(pageData, at('chart'), at('plots'), null);
// The picture of the second run is created when it is first shown.
let second = null, isDrawing = false;

function isComparing() { return !!pageData.other && at('compare').checked; }
function isPrinting() { return document.documentElement.dataset.print !== undefined; }
function shownPictures() { return isComparing() && second ? [main, second] : [main]; }
function widestExtent() { return Math.max(...shownPictures().map(picture => picture.extent())); }
// The first event that differs between the two runs.
function difference() { return pageRun && pageRun.difference && { time: pageRun.difference.at * 1000, lane: pageRun.difference.node, sign: '≠' }; }

function paintAll() {
  for (const picture of shownPictures()) picture.paint();
  main.paintOverview();
}
function draw() {
  if (isDrawing) return;
  isDrawing = true;
  requestAnimationFrame(() => { isDrawing = false; paintAll(); updateAddress(); });
}
function move(x, width) {
  const all = widestExtent();
  view.width = Math.min(Math.max(width, view.byTime ? 1000 : 4), all * 1.6 + 4);
  view.x = Math.min(Math.max(x, -all * .05 - view.width * .3), all * 1.05 - view.width * .3);
  draw();
}
function zoom(factor, place = .5) { move(view.x + view.width * place * (1 - factor), view.width * factor); }

function resize(canvas, width, height) {
  const dots = isPrinting() ? 3 : devicePixelRatio || 1;
  canvas.style.height = height + 'px';
  canvas.width = width * dots;
  canvas.height = height * dots;
  canvas.getContext('2d').setTransform(dots, 0, 0, dots, 0, 0);
}
function arrangeAll() {
  const style = getComputedStyle(document.documentElement);
  for (const name of TINTS) color[name] = style.getPropertyValue('--' + name).trim();
  resize(at('overview'), at('overview').clientWidth, OVERVIEW);
  for (const picture of shownPictures()) picture.arrange();
}
// Applies the values of all tools.
function applyTools() {
  view.byTime = pageData.timed && at('axis').value === 'time';
  if (isComparing()) second ??= createPicture(pageData.other, at('otherchart'), at('otherplots'), main);
  at('otherrun').hidden = at('caption').hidden = at('difference').hidden = !isComparing();
  document.querySelector('main').classList.toggle('wide', !pageRun || isComparing());
  for (const picture of shownPictures()) picture.filter();
  arrangeAll();
}

// ---- the header, the story and the legend

function setText(id, text) {
  at(id).replaceChildren();
  appendWithCode(at(id), text);
}
function setFact(id, text) {
  setText(id, text);
  at(id).parentElement.hidden = !text;
}
// Returns `Server n1; clients n4 and n5, at 3.829 s.` A node that is no server and starts no operations is only a `node`.
function describePlace() {
  const nouns = pageRun.extras.node_nouns;
  const nounOf = place => nouns[place] ?? (place < pageRun.servers ? 'server' : main.lanes[place].ops.length ? 'client' : 'node');
  const groups = (nouns.length ? [...new Set(nouns)] : ['server', 'client', 'node']).map(noun => [noun, [...main.involved].filter(place => nounOf(place) === noun).map(place => main.lanes[place].name)]);
  const nodes = groups.filter(([, names]) => names.length).map(([noun, names]) =>
    (!nouns.length && names[0].startsWith(noun) ? '' : noun + (names.length > 1 ? 's ' : ' ')) + listed(names.length > 8 ? [...names.slice(0, 7), `${names.length - 7} more`] : names));
  return capitalized(`${nodes.length ? nodes.join('; ') + ', ' : ''}at ${seconds(main.moment())}.`);
}
function showHighlight(one) {
  const count = main.highlights.filter(other => other.kind === one.kind).length;
  setFact('shown', `${capitalized(one.kind)} at ${seconds(one.from)}: ${one.words}.${count > 1 ? ` This run has ${count} of them.` : ''}`);
}

function addToList(list, { sign, text, time }, className, onclick) {
  const item = element('li', undefined, className), button = element('button');
  button.type = 'button';
  button.append(element('i', sign), element('time', seconds(time)), appendWithCode(element('span'), text));
  button.addEventListener('click', onclick);
  item.append(button);
  at(list).append(item);
}
for (const event of main.story) {
  const { type, i } = event.item;
  addToList('story', event, type === 'fault' ? (main.faults[i].needed ? 'cause' : 'fault') : type === 'operation' && main.marked.has(i) ? 'marked' : type, () => main.select(event.item));
}
if (pageRun && pageRun.extras.subject) {
  const { names, steps, left_out: rest } = pageRun.extras.subject;
  document.querySelector('main').classList.toggle('subject', steps.length > 0);
  if (steps.length) at('storyname').textContent = `What happened to ${listed(names)}`;
  at('storynote').textContent = !steps.length ? `No log line or message contains ${names.join(' or ')}.` : rest ? `${counted(rest, 'more event')} left out.` : '';
}
if (pageRun && pageRun.violation) {
  setText('property', `${pageData.verdict === 'invalid' ? 'violates ' : ''}${pageRun.violation[0]}${pageRun.rule && ': ' + pageRun.rule}`);
  const short = headline.length > 110 ? cut(headline.slice(0, 110).replace(/[.,] [^.,]*$/, ''), 105) : headline;
  // The cut may be inside of a quote.
  addToList('story', { sign: '!', text: short !== headline && short.split('`').length % 2 === 0 ? short + '`' : short, time: main.moment() }, 'violation', main.showFirstView);
  setFact('where', describePlace());
  if (!at('cause').textContent && main.faults.length && !pageRun.extras.opens_side_by_side)
    at('cause').textContent = 'Not proven: some of the faults in the picture may not matter.';
}
const MARKS_LISTED = 100;
for (const one of main.highlights.slice(0, MARKS_LISTED))
  addToList('marks', { sign: '◆', text: `${one.kind}: ${one.words}`, time: one.from }, 'marked', () => main.select({ type: 'mark', i: one.index }));
at('markscount').textContent = main.highlights.length > MARKS_LISTED ? `the first ${MARKS_LISTED} of ${main.highlights.length}` : main.highlights.length;
if (main.highlight()) showHighlight(main.highlight());
for (const id of ['where', 'cause', 'shown', 'summary']) if (!at(id).children.length) setFact(id, at(id).textContent);
setText('headline', headline);
at('summaryname').textContent = pageRun ? 'Scenario' : 'History';
if (pageRun && pageRun.extras.conditions) at('conditions').textContent = `${pageRun.extras.node_nouns.length ? 'System' : 'Cluster'}: ${pageRun.extras.conditions}.`;
if (pageData.other) {
  for (const [id, { run, verdict }] of [['caption', pageData], ['othercaption', pageData.other]]) {
    at(id).append(element('span', verdict, 'verdict ' + verdict));
    appendWithCode(at(id), ' ' + run.extras.caption);
  }
  at('compare').defaultChecked = pageRun.extras.opens_side_by_side;
  at('comparename').textContent = pageRun.extras.opens_side_by_side ? 'both runs' : pageData.other.verdict === 'valid' ? 'beside a run that passes' : 'beside a similar run';
  setText('difference', difference() ? `≠ At ${seconds(difference().time)}, ${pageRun.difference.words}.` : 'The same events happen in both runs.');
}

const legend = [];
for (const tint of new Set(roleColors.values())) {
  const roles = [...roleColors.keys()].filter(role => role && roleColors.get(role) === tint);
  if (roles.length) legend.push([roles.join(', '), tint]);
}
for (const [text, tint] of [['fault that is a cause', 'bad'], ['fault', 'fault'], ['fault that does not matter', 'line']])
  if (main.faults.some(fault => main.faultTint(fault) === tint)) legend.push([text, tint]);
if (main.faults.some(fault => fault.sides.length && fault.isShaded)) legend.push(['sides of a partition', 'side0', 'side1']);
if (main.kindCounts.size) legend.push(['╲ message']);
if (main.hasLostMessages) legend.push(['× lost message']);
['answered operation', 'failed', 'unknown outcome'].forEach((text, index) => { if (pageData.outcome.includes(index)) legend.push([text, ['ok', 'fail', 'info'][index]]); });
if (pageData.marks.length) legend.push(['contradict each other', 'mark']);
if (pageData.blocked.length) legend.push(['cannot follow the longest legal order', 'bad']);
for (const [text, ...tints] of legend) {
  const item = element('span');
  for (const tint of tints) item.appendChild(element('i')).style.background = `var(--${tint})`;
  item.append(text);
  at('legend').append(item);
}

// ---- the tools

function savePicture() {
  const dots = main.chart.width / main.chart.clientWidth, header = 64, width = main.chart.clientWidth, pictures = shownPictures();
  const height = Math.max(...pictures.map(({ chart, plots }) => chart.clientHeight + plots.clientHeight));
  const picture = Object.assign(element('canvas'), { width: width * pictures.length * dots, height: (header + height) * dots }), context = picture.getContext('2d');
  context.scale(dots, dots);
  context.fillStyle = color.ground;
  context.fillRect(0, 0, picture.width, picture.height);
  context.fillStyle = color.quiet;
  context.font = PLAIN;
  context.fillText(document.title, 8, 20);
  context.fillStyle = color.ink;
  context.font = '600 16px system-ui, sans-serif';
  context.fillText(at('headline').textContent, 8, 44, width * pictures.length - 16);
  pictures.forEach(({ chart, plots }, index) => {
    context.drawImage(chart, index * width, header, width, chart.clientHeight);
    if (!plots.hidden) context.drawImage(plots, index * width, header + chart.clientHeight, width, plots.clientHeight);
  });
  picture.toBlob(blob => {
    const link = Object.assign(element('a'), { href: URL.createObjectURL(blob), download: document.title.replace(/[^\w-]+/g, '-') + '.png' });
    link.click();
    URL.revokeObjectURL(link.href);
  });
}

let isMoving = false;
function jump(event) {
  const box = at('overview').getBoundingClientRect();
  move((event.clientX - box.left) / box.width * main.extent() - view.width / 2, view.width);
}
at('overview').addEventListener('pointerdown', event => { isMoving = true; at('overview').setPointerCapture(event.pointerId); jump(event); });
at('overview').addEventListener('pointermove', event => { if (isMoving) jump(event); });
at('overview').addEventListener('pointerup', () => { isMoving = false; });

const FILTERS = ['key', 'process', 'text', 'only', 'node', 'kind', 'type', 'rest', 'holds'], MODES = ['axis', 'compare'];
for (const id of FILTERS) at(id).addEventListener('input', () => { main.revealed.clear(); applyTools(); });
for (const id of MODES) at(id).addEventListener('change', () => { applyTools(); main.showFirstView(); });
at('home').addEventListener('click', main.showFirstView);
at('all').addEventListener('click', main.showAll);
at('in').addEventListener('click', () => zoom(.6));
at('out').addEventListener('click', () => zoom(1 / .6));
at('save').addEventListener('click', savePicture);
at('tools').addEventListener('submit', event => event.preventDefault());
if (main.moment() === null) at('home').textContent = 'The mark';
at('home').hidden = !main.firstView();
at('keybox').hidden = !main.keys.size;
at('onlybox').hidden = !pageData.marks.length;
at('nodebox').hidden = at('kindbox').hidden = !pageRun;
at('typebox').hidden = main.types.length < 2;
at('processbox').hidden = !!pageRun;
at('axisbox').hidden = !!pageRun || !pageData.timed;
at('comparebox').hidden = !pageData.other;
at('storybox').hidden = !at('story').children.length;
at('marksbox').hidden = !main.highlights.length;
at('detailsbox').hidden = !at('why').textContent;
const addOption = (id, value, text) => at(id).append(Object.assign(element('option', text), { value }));
for (const key of [...main.keys.keys()].slice(0, 1000)) addOption('keys', key);
for (const [kind, count] of [...main.kindCounts].sort((a, b) => b[1] - a[1]).slice(0, 200)) if (main.texts[kind]) addOption('kind', main.texts[kind], `${main.texts[kind]} (${count})`);
for (const type of main.types.slice(0, 200)) addOption('type', type, `${type} (${main.typeCounts.get(type)})`);

matchMedia('(prefers-color-scheme: dark)').addEventListener('change', arrangeAll);
addEventListener('resize', arrangeAll);
addEventListener('beforeprint', () => { document.documentElement.dataset.print = ''; arrangeAll(); paintAll(); });
addEventListener('afterprint', () => { delete document.documentElement.dataset.print; arrangeAll(); });
document.querySelector('main').hidden = at('tools').hidden = false;
