// ---- the story: the few events that explain the violation

// If an invariant was violated, the story covers at least the last `LEAD_NS` nanoseconds before the violation. It has
// at most `STORY_MAX` events.
const LEAD_NS = 5e9, STORY_MAX = hasLogs ? 12 : 8;
// Heavier events replace lighter ones.
const WEIGHT = { operation: 9, message: 8, cause: 6, reference: 5, leader: 4, log: 3, other: 1 };

// The headline may be only the beginning of the first line of the explanation. Both belong to the first run.
const firstLine = first ? '' : marks.length ? headline : at('why').textContent.split('\n')[0] || headline;
// Its words with a number, such as `token 12`.
const numbered = (firstLine.match(/\b[a-z]+ \d+\b(?!\.\d)/g) || []).slice(0, 10);
// The messages and lanes that the violation concerns. In a valid run, those of the current highlight.
const important = new Set(run ? run.focus.messages : []);
const involved = new Set(run ? run.focus.nodes : [...marked.keys(), ...mentioned].map(i => lane[i]));
// If the violation names no node, it concerns the nodes that its causes have hit.
if (!involved.size) for (const place of faults.filter(fault => fault.needed).flatMap(fault => fault.nodes).slice(0, 8)) involved.add(place);
let highlight = moment() === null && !first ? highlights[0] : undefined;
// The holds that the explanation names, for example by their token.
const namedHolds = holds.filter(hold => involved.has(hold.node) && hasWords(firstLine, hold.detail) && hold.from <= moment()).slice(-3);
// Whether nothing happened shortly before the violation, so that the story is about the whole run.
let isAboutWholeRun = false;
// What the violation is about, if the run says that and has events about it.
const subject = run && run.extras.subject && run.extras.subject.steps.length ? run.extras.subject : null;
// The faults, incidents and log lines that the run has chosen for a story without a subject, or null.
const keyEvents = run && run.extras.key_events && !subject && !first ? run.extras.key_events.flatMap(keyEvent) : null;
const story = !run || first ? [] : subject ? withSigns(subject.steps.flatMap(stepEvent)) : findStory();

// The event for a step of a story, as a list with at most one item.
function stepEvent({ at_ns, item, words: text }) {
  // The picture counts in microseconds.
  const time = at_ns - at_ns % 1000;
  if (item.type === 'fault') return faults[item.i] ? [{ time, item, text }] : [];
  if (item.type === 'message') return item.i < messages.count ? [{ time, item, lane: messages.from[item.i], text: cut(text, 130) }] : [];
  const note = notes.find(one => one.lane === item.i && one.time === time);
  if (!note) return [];
  // A note has all lines of one moment. The picture shows the first one of the story.
  const isLog = item.type === 'note', name = lanes[note.lane].name;
  note.text ??= isLog ? shortLog(text) : cut(text, 70);
  return [{ time, lane: note.lane, item: { type: 'note', i: note.index }, text: isLog ? `${name}${subject ? '' : ' logs'}: ${shortLog(text, 200)}` : `${name} ${cut(text, 200)}` }];
}

function keyEvent(step) {
  const { type, i } = step.item, named = type === 'fault' && faults[i] ? { ...step, words: faults[i].words } : step;
  return stepEvent(named).map(event => ({ ...event, weight: type === 'note' ? WEIGHT.log : WEIGHT.cause }));
}

// The message that ended an operation, or -1.
function answerTo(op) {
  for (let i = 0; i < messages.count; i++)
    if (messages.to[i] === lane[op] && arrived(i) && Math.abs(messages.ended[i] - end[op]) < 1000) return i;
  return -1;
}

// Each event of the story has a time, a weight, a text and the `item` that a click selects.
function findStory() {
  if (moment() === null) return withSigns(highlight ? [] : nodeEvents(0, extent()).filter(event => event.weight === WEIGHT.leader).slice(0, STORY_MAX));
  const until = moment(), operations = [...marked.keys(), ...mentioned].slice(0, 50);
  const firstOperation = Math.min(...operations.map(i => start[i])), causes = faults.filter(fault => fault.needed && fault.from <= until);
  const since = marks.length ? firstOperation - (until - firstOperation) * .4 : Math.min(until - LEAD_NS, firstOperation, ...causes.slice(-1).map(fault => fault.from));
  // Notes after the last contradicting answer are left out, because they cannot have caused the contradiction.
  const answers = [...marked.keys()].slice(0, 50).map(answerTo);
  const decided = answers.length && Math.min(...answers) >= 0 ? Math.max(...answers.map(i => messages.sent[i])) - 1 : until;
  // A fault belongs to the story if the violation disappears without it, or if it is a key event.
  let events = [...causes.map(fault => ({ time: fault.from, weight: WEIGHT.cause, text: fault.words, item: { type: 'fault', i: fault.index } })),
    ...keyEvents ?? [], ...nodeEvents(since, decided), ...namedHolds.map(holdEvent), ...operations.map(operationEvent), ...messageEvents()].filter(event => event.time <= until);
  isAboutWholeRun = !events.length;
  if (isAboutWholeRun) events = [...nodeEvents(0, until), ...roleEvents(role => !isLeading(role), WEIGHT.leader)];
  // Events at the same time stay in order: faults come before their effects.
  events.sort((a, b) => a.time - b.time).forEach((event, place) => { event.place = place; });
  // Light events only matter after the first event that certainly belongs to the story.
  const begin = events.find(event => event.weight >= WEIGHT.leader), hasReferences = events.filter(event => event.weight === WEIGHT.reference).length > 1;
  const kept = events.filter(({ weight, place }) => hasReferences ? weight > WEIGHT.leader : !begin || weight > WEIGHT.other || place > begin.place);
  kept.sort((a, b) => b.weight - a.weight || b.place - a.place);
  // A note that a node repeats is only told once.
  const told = kept.slice(0, 3 * STORY_MAX).filter((event, _, all) => event.weight > WEIGHT.other || !all.some(other => other.place < event.place && other.text === event.text));
  return withSigns(told.slice(0, STORY_MAX).sort((a, b) => a.place - b.place));
}

function withSigns(events) {
  let letter = 0;
  for (const event of events) event.sign = event.item.type === 'operation' && marked.has(event.item.i) ? String(marked.get(event.item.i) + 1) : String.fromCharCode(65 + letter++);
  return events;
}

// The notes and new leaders between two times, and earlier notes to which the explanation refers.
function nodeEvents(since, until) {
  // Many notes contain a term, so a term refers only to notes about new leaders.
  const references = numbered.map(text => {
    const fits = note => note.lines.some(line => hasWords(line, text));
    return { fits, isTerm: notes.some(note => note.role !== null && fits(note)) };
  });
  const events = [];
  for (const note of notes) {
    if ((moment() !== null && !involved.has(note.lane)) || note.time > until) continue;
    if (keyEvents && (hasLogs || keyEvents.some(({ item }) => item.type === 'note' && item.i === note.index))) continue;
    // Servers log so much that only their errors are worth a place in the story.
    if (hasLogs && note.lane < run.servers && !note.lines.some(isAlarming)) continue;
    const leads = !hasLogs && isLeading(note.role), refers = references.some(({ fits, isTerm }) => (leads || (note.role === null && !isTerm)) && fits(note));
    if (note.time < since && !refers) continue;
    events.push({ time: note.time, weight: refers ? WEIGHT.reference : leads ? WEIGHT.leader : WEIGHT.other, lane: note.lane, item: { type: 'note', i: note.index },
      get text() { return `${lanes[note.lane].name}${hasLogs ? ' logs:' : ''} ${noteText(note)}`; } });
  }
  return [...events, ...roleEvents(isLeading, WEIGHT.leader).filter(({ time }) => since <= time && time <= until)].sort((a, b) => a.time - b.time);
}

// The changes of roles that no note describes.
function roleEvents(isWanted, weight) {
  return lanes.flatMap(({ name, roles, notes: own }, place) => {
    if (moment() !== null && !involved.has(place)) return [];
    const described = new Set(hasLogs ? [] : own.filter(note => isLeading(note.role)).map(note => note.time));
    return roles.filter(({ time, role }) => time > 0 && role && isWanted(role) && !described.has(time)).map(({ time, role }) =>
      ({ time, weight, lane: place, text: `${name} ${isLeading(role) ? 'becomes' : 'is now'} ${role}`, item: { type: 'node', i: place, time } }));
  });
}

function holdEvent(hold) {
  const holder = lanes[hold.node].name, what = `${hold.name} (${hold.detail})`, hasEnded = hold.until < moment();
  const rest = hold.left_ns === null ? '' : `: ${duration(hold.left_ns)} are left by its own clock`;
  // Of several holds, the last one only matters because it has begun.
  const isNews = hold !== last(namedHolds) || namedHolds.length === 1;
  return { time: isNews ? Math.min(hold.until, moment()) : Infinity, weight: WEIGHT.reference, lane: hold.node, item: { type: 'hold', i: hold.index },
    text: hasEnded ? `${holder} no longer holds ${what}` : `${holder} still holds ${what}${rest}` };
}

// An answered operation is in the story at the time at which the node sent the answer, because the node had decided by then.
function operationEvent(i) {
  const answer = marks.length ? answerTo(i) : -1, by = answer < 0 ? '' : `, answered by ${lanes[messages.from[answer]].name}`;
  // The explanation of a checker names the process, and not its host.
  const client = lanes[lane[i]].name + (hasLogs && marks.length ? ` (p${process[i]})` : '');
  return { time: answer >= 0 ? messages.sent[answer] : marks.length ? end[i] : start[i], weight: WEIGHT.operation, lane: lane[i],
    text: `${client}: ${cut(words(data.what[i]), 100)}${by}`, item: { type: 'operation', i } };
}

function messageEvents() {
  const event = (i, describe) => ({ time: messages.ended[i], weight: WEIGHT.message, lane: messages.to[i], item: { type: 'message', i },
    text: `${lanes[messages.to[i]].name} receives ${describe(texts[messages.kind[i]], lanes[messages.from[i]].name)}` });
  if (marks.length) return run.focus.repeated.flatMap(copies => copies.map((i, nth) => event(i, (kind, sender) => nth ? `the same ${kind} from ${sender} again` : `${kind} from ${sender}`)));
  const content = i => numbered.filter(words => hasWords(tidy(texts[messages.text[i]]), words.replace(' ', '='))).map(words => ` with ${words}`).join('');
  return [...important].map(i => event(i, (kind, sender) => `${kind}${content(i)} from ${sender}, sent ${duration(messages.ended[i] - messages.sent[i])} earlier`));
}

// The time of a highlight with its operations, and some time before and after them.
function highlightView({ from, until, operations }) {
  const begin = Math.min(from, ...operations.map(i => start[i])), margin = Math.max((until - begin) * .3, 5e6);
  return [Math.max(0, begin - margin), Math.min(extent(), until + margin)];
}

// The time of the lines and messages about the subject. A check may find the violation much later.
function subjectView(violation) {
  const times = subject.steps.filter(({ item }) => item.type !== 'fault').map(step => step.at_ns);
  const since = Math.min(...times), until = Math.max(...times, ...subject.steps.map(step => step.at_ns)), margin = Math.max((until - since) * .05, 2e7);
  return [Math.max(0, since - margin), violation - until < until - since ? violation : until + margin];
}

// The first view: from the first event of the story to the violation. Null for the whole run.
function firstView() {
  const until = moment();
  if (until === null) return highlight ? highlightView(highlight) : null;
  if (subject) return subjectView(until);
  if (isAboutWholeRun || (run && total + faults.length <= 20)) return [0, until];
  const times = story.map(({ time, item }) => item.type === 'message' ? messages.sent[item.i] : time);
  for (const i of run ? marked.keys() : [...marked.keys(), ...mentioned]) times.push(left(i));
  times.sort((a, b) => a - b);
  // If the first event is long before all others, the view starts after it. If it is a fault, its bar is still visible.
  while (times.length > 2 && !marks.length && times[1] - times[0] > (until - times[0]) * .6 && until - times[1] > (until - times[0]) * .05) times.shift();
  // A single moment explains nothing, so the view then contains the time before it.
  return [times[0] < until ? times[0] : Math.max(0, until - (run ? LEAD_NS : 0)), until];
}
