// ---- texts and small helpers

const at = id => document.getElementById(id);
const last = list => list[list.length - 1];
const lastBefore = (list, time) => { let found = null; for (const item of list) { if (item.time > time) break; found = item; } return found; };
const counted = (count, noun) => `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`;
const listed = names => names.length < 2 ? names.join('') : names.slice(0, -1).join(', ') + ' and ' + last(names);
const capitalized = text => text.charAt(0).toUpperCase() + text.slice(1);
const cut = (text, most) => text.length <= most ? text : text.slice(0, most).replace(/[\s,;:]+\S{0,20}$/, '') + '…';

function element(name, text, className) {
  const made = document.createElement(name);
  if (text !== undefined) made.textContent = text;
  if (className) made.className = className;
  return made;
}

// Appends a text to an element, with its parts between backticks as code.
function appendWithCode(parent, text) {
  text.split(/`([^`]+)`/).forEach((part, index) => parent.append(index % 2 ? element('code', part) : part));
  return parent;
}

// Cuts the time after the millisecond, as the reports in a terminal do.
function seconds(ns) { return (Math.floor(ns / 1e6) / 1e3).toFixed(3) + ' s'; }
function duration(ns) { return ns < 1e6 ? +(ns / 1e3).toFixed(1) + ' µs' : ns < 1e9 ? +(ns / 1e6).toFixed(ns < 1e7 ? 1 : 0) + ' ms' : +(ns / 1e9).toFixed(2) + ' s'; }

// Returns the smallest number of the form 1, 2 or 5 times a power of ten that is at least `rough`.
function roundUp(rough) {
  const power = 10 ** Math.floor(Math.log10(rough));
  return power * ([1, 2, 5].find(n => n * power >= rough) || 10);
}

// Returns whether a text contains these whole words.
function hasWords(text, words) {
  for (let place = words ? text.indexOf(words) : -1; place >= 0; place = text.indexOf(words, place + 1))
    if (!/\w/.test((text[place - 1] || '') + (text[place + words.length] || ''))) return true;
  return false;
}

// Turns the `Debug` text of Rust into `Write lock=l2 value=13`.
function tidy(text) {
  text = text.replace(/^(?:[A-Z]\w*\()*([A-Z]\w*)\((-?[\w.]+|"[^"]*")\)+(?= -> |$)/, '$1 $2').replace(/(^| -> )(?:\w+\()+(?=[A-Z]\w* \{)/g, '$1')
    .replace(/\b([A-Z]\w*)\(\1\w* \{/g, '$1 {');
  for (let before = ''; before !== text;) {
    before = text;
    text = text.replace(/\b[A-Z]\w*\((-?[\w.]+|"(?:[^"\\]|\\.)*")\)/g, '$1');
  }
  return text.replace(/(\w+): /g, '$1=').replace(/"((?:[^"\\]|\\.)*)"/g, '$1').replace(/ ?\{ ?/g, ' ').replace(/ ?\}\)*/g, '')
    .replace(/,(?= \w+=)/g, '').replace(' -> failed=', ' -> failed: ').replace(' -> ', ' → ');
}

// Returns the type of an operation: `Put` for `Kv(Put { .. })`, and `read` for `read -> 1`.
function typeOf(text) { return (/^(?:[A-Z]\w*\((?=[A-Z]\w*(?: \{|\([A-Z]|\))))*([A-Za-z][\w-]*)/.exec(text) || ['', 'operation'])[1]; }

// Returns the message of a log line, without its time, process, level and source.
function shortLog(line, most = 70) {
  const field = /"(?:msg|message)":\s*"((?:[^"\\]|\\.)*)"|\bmsg="((?:[^"\\]|\\.)*)"/.exec(line);
  if (field) return cut(field[1] ?? field[2], most);
  const text = line.replace(/^.{0,40}?\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z|[+-]\d\d:?\d\d)?\]?|^\d{9,}:/, '')
    .replace(/^(?:\s*(?:\[[^\]]*\]|[#*|:-]\s|[A-Z][>|]?\s|(?:TRACE|DEBUG|INFO|NOTICE|WARN|WARNING)\b:?))+/, '').replace(/\b([0-9a-f]{6})[0-9a-f]{10,}\b/g, '$1…').trim();
  return cut(text || line, most);
}
