// ---- the data: times are in nanoseconds since the start of the run or history

// `run` is null for a history without nodes.
const { run, lane, process, start, end, from, to, outcome, marks } = data;
const total = lane.length;

// The texts of operations are only tidied when they are shown, because there may be very many.
const tidied = [];
const longWords = what => run ? tidied[what] ??= tidy(data.words[what]) : data.words[what];
// Labels leave out options that are not set: `Put key=k value=1 lease=None` becomes `Put key=k value=1`.
const words = what => run ? longWords(what).replace(/(?<==\S+)(?: (?!value=)\w+=(?:None|false))+(?= |$)/g, '') : data.words[what];
const title = i => (marked.has(i) ? marked.get(i) + 1 + '. ' : '') + words(data.what[i]);

// The types of operations, the most frequent first.
const typeNames = data.words.map(typeOf), typeCounts = new Map();
for (let i = 0; i < total; i++) typeCounts.set(typeNames[data.what[i]], (typeCounts.get(typeNames[data.what[i]]) || 0) + 1);
const types = [...typeCounts.keys()].sort((a, b) => typeCounts.get(b) - typeCounts.get(a));

// The keys of each operation. In a run, the key is the first string in the `Debug` text of the operation, unless this
// string is the value.
const keys = new Map(data.keys.map((key, index) => [key, index])), about = data.about;
if (run) {
  const keyOf = data.words.map(text => {
    const found = /(\w+): (?:\w+\()?"((?:[^"\\]|\\.)*)"/.exec(text);
    if (!found || found[1] === 'value') return null;
    if (!keys.has(found[2])) keys.set(found[2], keys.size);
    return keys.get(found[2]);
  });
  for (let i = 0; i < total; i++) about[i] = keyOf[data.what[i]];
}

// The operations that contradict each other, with their places in the explanation, counted from 0.
const marked = new Map(marks.map((mark, place) => [mark.operation, place]));
// The operations that cannot follow the longest legal order, with the states that they need.
const stuck = new Map(data.blocked.map(blocked => [marks[blocked.mark].operation, blocked.needs]));
// Operations that the explanation mentions, for example because they led to the state before the contradiction.
const mentioned = new Set([data.before, ...(run ? [...run.mentioned, run.focus.quoted] : [])].filter(i => i !== null));

const lanes = data.lanes.map(name => ({ name, ops: [], notes: [], roles: [], statuses: [], syncs: [] }));
for (let i = 0; i < total; i++) lanes[lane[i]].ops.push(i);

// ---- the nodes of a run

const texts = run ? run.texts : [];
const faults = run ? run.faults.map((fault, index) => ({ ...fault, index, from: fault.from * 1000, until: fault.until * 1000, flap: fault.flap * 1000 })) : [];
// A shade draws the eye. So if causes are known, only they have one.
const hasCause = faults.some(fault => fault.needed);
for (const fault of faults) fault.isShaded = fault.needed ?? !hasCause;
const withTimes = (item, index) => ({ ...item, index, from: item.from_ns, until: item.until_ns });
const holds = run ? run.extras.holds.map(withTimes) : [];
// The events that the protocol has marked, such as stale reads. `marks` are the contradicting operations.
const highlights = run ? run.extras.marks.map(withTimes) : [];
const hasLogs = !!run && run.extras.notes_are_logs;

// A note has all lines that a node wrote at one time. `role` is the role that the node got at this time, if any.
const notes = [];
if (run) {
  const { at, node, kind, text } = run.events;
  let time = 0;
  for (let i = 0; i < at.length; i++) {
    time += at[i] * 1000;
    const { notes: own, roles, statuses, syncs } = lanes[node[i]], before = last(own), role = last(roles);
    if (kind[i] === 0 && before && before.time === time) before.lines.push(texts[text[i]]);
    else if (kind[i] === 0) own.push(notes[notes.length] = { index: notes.length, time, lane: node[i], lines: [texts[text[i]]], role: role && role.time === time ? role.role : null });
    else if (kind[i] === 1) {
      roles.push({ time, role: texts[text[i]] });
      if (before && before.time === time) before.role = texts[text[i]];
    } else if (kind[i] === 5) syncs.push(time);
    else statuses.push({ time, status: ['up', 'down', 'paused'][kind[i] - 2] });
  }
}
const isAlarming = line => /error|fatal|panic/i.test(line);
const noteText = note => note.text ??= hasLogs ? shortLog(note.lines.find(isAlarming) ?? note.lines[0]) :
  cut(note.lines.length > 3 ? `${note.lines[0]}, and ${note.lines.length - 1} more events` : note.lines.join(', '), 100);

// One array for each field instead of one object for each message, because there may be very many
// messages.
const messages = { count: run ? run.messages.sent.length : 0 };
if (run) {
  const { sent, took } = run.messages;
  messages.sent = new Float64Array(sent.length);
  messages.ended = new Float64Array(sent.length);
  for (let i = 0, time = 0; i < sent.length; i++) {
    messages.sent[i] = (time += sent[i]) * 1000;
    messages.ended[i] = (time + took[i]) * 1000;
  }
  messages.longest = took.reduce((most, one) => Math.max(most, one), 0) * 1000;
  for (const name of ['from', 'to', 'kind', 'text', 'fate']) messages[name] = Uint32Array.from(run.messages[name]);
}
// A kind of message is routine if it is frequent, such as heartbeats.
const kindCounts = new Map();
for (let i = 0; i < messages.count; i++) kindCounts.set(messages.kind[i], (kindCounts.get(messages.kind[i]) || 0) + 1);
const isRoutine = kind => kindCounts.get(kind) > Math.max(8, messages.count * .12);
const arrived = i => messages.fate[i] === 0;

// Leaders have a striking colour, and followers a quiet one. The other roles get the remaining colours.
for (const { roles } of lanes) for (const { role } of roles) {
  if (roleColors.has(role)) continue;
  const known = /lead|coordinat|primary|master/.test(role) ? 'lead' : /candidate|elect|waiting/.test(role) ? 'second'
    : /follow|obey|backup|standby|replica|client|stopped/.test(role) ? 'calm' : null;
  roleColors.set(role, known || 'other' + (1 + [...roleColors.values()].filter(tint => tint.startsWith('other')).length % 3));
}
const isLeading = role => roleColors.get(role) === 'lead';

// ---- places along the axis

const left = i => view.byTime ? start[i] : from[i];
const right = i => view.byTime ? end[i] : to[i];
const extent = () => view.byTime ? Math.max(data.span, 1) : Math.max(data.events, 1);
const violationAt = run && run.violation ? run.violation[1] * 1000 : null;
// The time of the violation. A violation that was found in the history has no time of its own, because histories are
// checked after the run. It gets the time at which the last of the contradicting operations ended.
const moment = () => marks.length ? marks.reduce((most, mark) => Math.max(most, Math.min(right(mark.operation), extent())), 0) : violationAt;
