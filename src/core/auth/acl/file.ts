// The mosquitto ACL file: grammar and evaluation as in mosquitto 2.1. Read at start and reload, then queried for each
// verdict. An invalid line aborts the load and is reported with file and line. User rules take precedence over pattern
// rules; within each list a deny wins regardless of order; anything not granted is denied. In pattern lines, %c and %u
// are substituted only as a whole level.
import { asItLooks, betweenQuotes, oddCharacter } from '../../base/text/user-text.ts';
import { sharedFilter } from '../../mqtt/topic.ts';
import { covers, intersect } from '../../mqtt/topic-sets.ts';
import { lineError, readTextFile, type TextFile, trim, trimEnd } from '../text-file.ts';
import { isWildName, PLACEHOLDERS, placeholderAt, type Subject } from './placeholder.ts';
import { DENY, isRuleFilter, READ, RuleTree, WRITE } from './tree.ts';

interface Rule {
  readonly bits: number;
  readonly filter: string;
  readonly pattern: boolean;
  readonly line: number;
  readonly text: string;
}

export interface Explanation {
  readonly allowed: boolean;
  /** "<file>:<line>: <rule>", or why no rule decided. */
  readonly rule: string;
}

/** One list of rules: of a user, of clients without user name, or of patterns. */
class RuleList {
  readonly rules: Rule[] = [];
  private readonly tree = new RuleTree();

  add(rule: Rule): void {
    this.rules.push(rule);
    this.tree.add(rule.filter.split('/'), rule.bits, rule.pattern);
  }

  match(topic: string, subject: Subject): number {
    return this.tree.match(topic, subject);
  }

  /** The rule that decides, as match() would: the first deny, else the first that grants `bit`. */
  decider(subject: Subject, topic: string[], bit: number): Rule | null {
    const matching = this.rules.filter((rule) => {
      const levels = ruleLevels(rule, subject);
      return levels !== null && covers(levels, topic);
    });
    return matching.find((rule) => rule.bits === DENY) ?? matching.find((rule) => (rule.bits & bit) !== 0) ?? null;
  }
}

/** The levels of a rule for this client, or null if a name it needs is missing or contains a slash. */
function ruleLevels(rule: Rule, subject: Subject): string[] | null {
  const levels = rule.filter.split('/');
  if (!rule.pattern) return levels;
  for (let i = 0; i < levels.length; i++) {
    const name = placeholderAt(levels[i])?.nameOf(subject);
    if (name === undefined) continue;
    if (name === '' || name.includes('/')) return null;
    levels[i] = name;
  }
  return levels;
}

const ACCESS: ReadonlyMap<string, number> = new Map([
  ['read', READ],
  ['write', WRITE],
  ['readwrite', READ | WRITE],
  ['deny', DENY],
]);

/** The words before a name or a filter, with the spaces after them. */
const KEYWORDS = /^ *(?:user +|(?:topic|pattern) +(?:deny[ \t]+|(?:read|write|readwrite) +)?)/;

export class AclFile {
  readonly path: string;
  /** Non-fatal problems in the file: "<file>:<line>: ...". */
  readonly warnings: string[] = [];
  private readonly anonymous = new RuleList();
  private readonly users = new Map<string, RuleList>();
  private readonly patterns = new RuleList();

  constructor(file: TextFile) {
    this.path = file.path;
    let list = this.anonymous;
    for (let i = 0; i < file.lines.length; i++) {
      if (file.lines[i].startsWith('#')) continue;
      const text = this.tidied(file.lines[i], i + 1);
      if (text === '') continue;
      // Only spaces separate words; a tab is part of the word.
      const words = text.replace(/^ +/, '');
      const blank = words.indexOf(' ');
      const keyword = blank < 0 ? words : words.slice(0, blank);
      const rest = blank < 0 ? '' : words.slice(blank).replace(/^ +/, '');
      if (keyword === 'user') list = this.section(rest, i + 1);
      else if (keyword === 'topic') this.add(list, this.rule(rest, false, i + 1, text));
      else if (keyword === 'pattern') this.add(this.patterns, this.rule(rest, true, i + 1, text));
      else throw lineError(this.path, i + 1, 'a line must begin with user, topic, pattern, or # for a comment');
    }
  }

  /**
   * The line with plain spaces after its keywords and nothing blank at its end. mosquitto takes a no-break space there,
   * or a tab after `deny`, for a part of the topic, so that the rule silently denies nothing.
   */
  private tidied(written: string, line: number): string {
    const text = trimEnd(written);
    if (oddCharacter(text) === null && !text.includes('\t')) return text;
    const isBlank = (character: string): boolean => trim(asItLooks(character)) === '';
    let [start, end] = [0, text.length];
    while (end > 0 && isBlank(text[end - 1])) end--;
    const keywords = KEYWORDS.exec(asItLooks(text.slice(0, end)))?.[0] ?? '';
    for (let seen = 0; seen < keywords.length; start++) seen += asItLooks(text[start]).length;
    while (start < end && asItLooks(text[start]) === '') start++;
    const tidy = keywords.replaceAll('\t', ' ') + text.slice(start, end);
    if (tidy !== text) this.warn(line, `${oddCharacter(text) ?? 'a tab'} is read as a space; mosquitto would not`);
    return tidy;
  }

  /** A filter is taken as written. If it looks like another one, a deny rule denies both. */
  private add(list: RuleList, rule: Rule): void {
    list.add(rule);
    const looks = asItLooks(rule.filter);
    const meant = betweenQuotes(looks) ?? looks;
    if (meant === rule.filter) return;
    const what = oddCharacter(rule.filter) ?? 'the quotes';
    const isDenied = rule.bits === DENY && meant !== '' && isRuleFilter(meant);
    if (isDenied) list.add({ ...rule, filter: meant });
    this.warn(rule.line, `the topic includes ${what}${isDenied ? '; it is denied with and without' : ''}`);
  }

  private warn(line: number, text: string): void {
    this.warnings.push(`${this.path}:${line}: ${text}`);
  }

  private section(rest: string, line: number): RuleList {
    const name = trim(rest);
    if (name === '') throw lineError(this.path, line, 'user without a name');
    const odd = betweenQuotes(name) === null ? oddCharacter(name) : 'the quotes';
    if (odd !== null) this.warn(line, `the user name includes ${odd}`);
    let list = this.users.get(name);
    if (list === undefined) {
      list = new RuleList();
      this.users.set(name, list);
    }
    return list;
  }

  /** A single word is a filter with full access. Otherwise the first word is the access and the rest the filter. */
  private rule(rest: string, pattern: boolean, line: number, text: string): Rule {
    const blank = rest.indexOf(' ');
    const access = blank < 0 ? 'readwrite' : rest.slice(0, blank);
    const filter = blank < 0 ? rest : rest.slice(blank).replace(/^ +/, '');
    const bits = ACCESS.get(access);
    if (filter === '') throw lineError(this.path, line, 'no topic');
    if (bits === undefined) throw lineError(this.path, line, 'the access must be one of read, write, readwrite, deny');
    if (!isRuleFilter(filter)) throw lineError(this.path, line, 'not a topic filter');
    if (pattern) this.warnOf(filter, line);
    return { bits, filter, pattern, line, text: trim(text) };
  }

  private warnOf(filter: string, line: number): void {
    const levels = filter.split('/');
    const marks = PLACEHOLDERS.map(({ level }) => level);
    if (levels.some((level) => marks.some((mark) => level !== mark && level.includes(mark))))
      this.warn(line, `${marks.join(' and ')} are substituted only as a whole level; here they are literal`);
    else if (!levels.some(placeholderAt))
      this.warn(line, `a pattern without ${marks.join(' and ')} applies to every client`);
  }

  private listOf(subject: Subject): RuleList | undefined {
    return subject.username === null ? this.anonymous : this.users.get(subject.username);
  }

  /** A name containing + or # would widen a pattern, so such a client gets only the rules of its user. */
  private patternsFor(subject: Subject): boolean {
    if (this.patterns.rules.length === 0) return false;
    for (const { nameOf } of PLACEHOLDERS) if (isWildName(nameOf(subject))) return false;
    return true;
  }

  /** Whether the client may read (deliver) or write (publish) the topic. */
  allows(subject: Subject, topicName: string, bit: typeof READ | typeof WRITE): boolean {
    const list = this.listOf(subject);
    if (list !== undefined) {
      const bits = list.match(topicName, subject);
      if ((bits & DENY) !== 0) return false;
      if ((bits & bit) !== 0) return true;
    }
    if (!this.patternsFor(subject)) return false;
    const bits = this.patterns.match(topicName, subject);
    return (bits & DENY) === 0 && (bits & bit) !== 0;
  }

  /**
   * Whether the filter could ever deliver a message to the client: it overlaps a rule that grants reading, and no
   * single deny rule covers the overlap. For `acl_subscribe = truthful`; mosquitto grants every SUBSCRIBE.
   */
  reaches(subject: Subject, topicFilter: string): boolean {
    const wanted = sharedFilter(topicFilter).split('/');
    const own = this.listOf(subject)?.rules ?? [];
    const shared = this.patternsFor(subject) ? this.patterns.rules : [];
    return reachable(own, own, wanted, subject) || reachable(shared, [...own, ...shared], wanted, subject);
  }

  /** The filters of all rules that apply to the client, with its names filled in. */
  filtersOf(subject: Subject): string[] {
    const patterns = this.patternsFor(subject) ? this.patterns.rules : [];
    const rules = [...(this.listOf(subject)?.rules ?? []), ...patterns];
    return rules.flatMap((rule) => ruleLevels(rule, subject)?.join('/') ?? []);
  }

  /** Finds the line that decides on a topic. Linear in the rules: for diagnostics, not for the data path. */
  explain(subject: Subject, topicName: string, bit: typeof READ | typeof WRITE): Explanation {
    const topic = topicName.split('/');
    const own = this.listOf(subject)?.decider(subject, topic, bit) ?? null;
    if (own !== null) return this.told(own);
    if (this.patterns.rules.length > 0 && !this.patternsFor(subject)) {
      return { allowed: false, rule: `${this.path}: client id or user name with + or # gets no pattern rights` };
    }
    const pattern = this.patterns.decider(subject, topic, bit);
    if (pattern !== null) return this.told(pattern);
    return { allowed: false, rule: `${this.path}: no rule grants it` };
  }

  private told(rule: Rule): Explanation {
    return { allowed: rule.bits !== DENY, rule: `${this.path}:${rule.line}: ${rule.text}` };
  }
}

function reachable(grants: readonly Rule[], denies: readonly Rule[], wanted: string[], subject: Subject): boolean {
  for (const grant of grants) {
    if (grant.bits === DENY || (grant.bits & READ) === 0) continue;
    const levels = ruleLevels(grant, subject);
    const common = levels === null ? null : intersect(levels, wanted);
    if (common === null) continue;
    const taken = denies.some((deny) => {
      if (deny.bits !== DENY) return false;
      const denied = ruleLevels(deny, subject);
      return denied !== null && covers(denied, common);
    });
    if (!taken) return true;
  }
  return false;
}

/** Reads an ACL file from disk; throws AUTH-SOURCE naming path and line. */
export async function loadAclFile(path: string): Promise<AclFile> {
  return new AclFile(await readTextFile(path));
}
