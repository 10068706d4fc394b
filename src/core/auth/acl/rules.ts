// NanoMQ's acl.rules: the first matching rule decides, otherwise no_match. A rule has a permit, an action, topics and
// the clients it applies to. Queried for each verdict that is not cached. SUBSCRIBE is checked, and so is each
// delivery, so a granted `#` never delivers a denied topic. Sources: NanoMQ's acl.md.

import type { AclRule, AclWho, Given } from '../../../gateway/config/config.ts';
import { GatewayError } from '../../base/errors.ts';
import type { Arrival } from '../../mqtt/message.ts';
import { sharedFilter } from '../../mqtt/topic.ts';
import { covers } from '../../mqtt/topic-sets.ts';
import { addressTest } from '../address.ts';
import type { Explanation } from './file.ts';
import { isWildName, PLACEHOLDERS, type Placeholder, type Subject } from './placeholder.ts';
import { isRuleFilter } from './tree.ts';

/** The clients a rule applies to: every field that is set must match. "#" matches anyone; `group` ignores case. */
type WhoOptions = Given<AclWho, 'group'>;

/**
 * One element of auth.acl.rules. In `topics`, `@x` matches x literally, and ${clientid} and ${username} are
 * substituted; an empty list is every topic. All of `and` must also match, and one of `or` unless that is empty.
 */
export interface AclRuleOptions extends WhoOptions, Pick<AclRule, 'permit' | 'action' | 'topics'> {
  readonly and: readonly WhoOptions[];
  readonly or: readonly WhoOptions[];
  /** Where it is configured, for explanations. */
  readonly source?: { readonly file: string; readonly line: number };
}
export interface RulesOptions {
  readonly rules: readonly AclRuleOptions[];
  readonly noMatch: 'allow' | 'deny';
  /** The lowercased groups of a client authenticated by the directory; null or absent: unknown. */
  readonly groupsOf?: (subject: RuleSubject) => readonly string[] | null;
}

/** The parts of an Identity that rules use. */
export interface RuleSubject extends Subject, Partial<Pick<Arrival, 'via' | 'claims'>> {
  readonly remoteAddress: string;
  /** The address is unknown: no address condition matches. */
  readonly partial?: boolean;
}

export type Action = 'publish' | 'subscribe' | 'deliver';

type Test = (subject: RuleSubject) => boolean;

/** NanoMQ's wildcard for any client. */
const ANYBODY = '#';

/** Context shared by the conditions of one rule. */
interface Context extends Pick<RulesOptions, 'groupsOf'> {
  readonly allow: boolean;
}

/** If the client's groups are unknown, an allow rule never matches and a deny rule always does. */
function groupTest(group: string, { allow, groupsOf }: Context): Test {
  return (subject) => subject.via === 'ldap' && (groupsOf?.(subject)?.includes(group) ?? !allow);
}

function whoTests(who: WhoOptions, context: Context, where: string): Test[] {
  const tests: Test[] = [];
  const { username, clientId, ipaddrs, group = null } = who;
  if (group !== null) tests.push(groupTest(group.toLowerCase(), context));
  if (username !== null) tests.push((subject) => username === ANYBODY || subject.username === username);
  if (clientId !== null) tests.push((subject) => clientId === ANYBODY || subject.clientId === clientId);
  if (ipaddrs.length > 0 && !ipaddrs.includes(ANYBODY)) {
    const fits = addressTest(ipaddrs, where);
    tests.push((subject) => subject.partial !== true && fits(subject.remoteAddress));
  }
  return tests;
}

function listTests(list: readonly WhoOptions[], context: Context, where: string): Test[] {
  return list.map((who, i) => {
    const own = whoTests(who, context, `${where}[${i}]`);
    if (own.length === 0) throw new GatewayError('AUTH-SOURCE', `${where}[${i}]: names nobody`);
    return (subject) => own.every((test) => test(subject));
  });
}

/** Every field that is set must match. */
function subjectTest(options: AclRuleOptions, { groupsOf }: RulesOptions, where: string): Test | null {
  const context = { allow: options.permit === 'allow', groupsOf };
  const tests = [...whoTests(options, context, where), ...listTests(options.and, context, `${where}.and`)];
  const any = listTests(options.or, context, `${where}.or`);
  if (any.length > 0) tests.push((subject) => any.some((test) => test(subject)));
  return tests.length === 0 ? null : (subject) => tests.every((test) => test(subject));
}

/** The rules that apply to this client. */
export function rulesFor(options: RulesOptions, subject: RuleSubject): AclRuleOptions[] {
  return options.rules.filter((rule) => subjectTest(rule, options, '')?.(subject) ?? true);
}

/** Splits a rule's topic into text and placeholders. An unknown variable stays text. */
function piecesOf(text: string): (string | Placeholder)[] {
  return text
    .split(/(\$\{\w+\})/)
    .filter((piece) => piece !== '')
    .map((piece) => PLACEHOLDERS.find(({ variable }) => piece === `\${${variable}}`) ?? piece);
}

/** A compiled topic of a rule. */
class RuleTopic {
  /** `@topic`: matched literally, no wildcards. */
  private readonly literal: boolean;
  private readonly text: string;
  private readonly levels: readonly string[];
  private readonly pieces: readonly (string | Placeholder)[];
  private readonly placeholders: readonly Placeholder[];

  constructor(topic: string, where: string) {
    this.literal = topic.startsWith('@');
    this.text = this.literal ? topic.slice(1) : topic;
    this.levels = this.text.split('/');
    this.pieces = piecesOf(this.text);
    this.placeholders = this.pieces.filter((piece) => typeof piece !== 'string');
    if (this.text === '' || (!this.literal && !isRuleFilter(this.text))) {
      throw new GatewayError('AUTH-SOURCE', `${where}: not a topic filter`);
    }
  }

  /** Whether this rule topic matches the request; 'unsafe' if a name to be substituted contains a wildcard. */
  matches(
    subject: RuleSubject,
    action: Action,
    topic: string,
    levels: readonly string[],
    allow: boolean,
  ): boolean | 'unsafe' {
    let text = this.text;
    let own = this.levels;
    if (this.placeholders.length > 0) {
      const names = this.placeholders.map(({ nameOf }) => nameOf(subject));
      if (names.includes('')) return false;
      if (names.some(isWildName)) return 'unsafe';
      // A slash would extend a grant to levels the rule does not name. For a denial that is harmless.
      if (allow && names.some((name) => name.includes('/'))) return false;
      text = this.pieces.map((piece) => (typeof piece === 'string' ? piece : piece.nameOf(subject))).join('');
      // Clients choose their names: a leading $SYS must come from the rule itself.
      if (allow && text.startsWith('$') && typeof this.pieces[0] !== 'string') return false;
      own = text.split('/');
    }
    // A wildcard never grants topics that begin with $ [MQTT-4.7.2-1], but it does deny them.
    if (!this.literal) return covers(own, levels, !allow);
    // `allow @a/#` grants exactly this SUBSCRIBE, so topics that match it may be delivered.
    if (action === 'deliver' && allow) return covers(own, levels);
    return text === topic;
  }
}

interface Rule {
  readonly allow: boolean;
  readonly publish: boolean;
  readonly subscribe: boolean;
  readonly who: Test | null;
  readonly topics: readonly RuleTopic[];
  readonly where: string;
}

export class AclRules {
  private readonly rules: readonly Rule[];
  private readonly noMatch: boolean;
  private readonly otherwise: string;

  /** Throws AUTH-SOURCE naming the invalid rule. `name` is the origin of the rules. */
  constructor(options: RulesOptions, name = 'auth.acl.rules') {
    this.noMatch = options.noMatch === 'allow';
    this.otherwise = name === 'auth.acl.rules' ? 'auth.no_match' : `${name}: no rule matches`;
    this.rules = options.rules.map((rule, i) => {
      const where = `${name}[${i}]`;
      return {
        allow: rule.permit === 'allow',
        publish: rule.action !== 'subscribe',
        subscribe: rule.action !== 'publish',
        who: subjectTest(rule, options, where),
        topics: rule.topics.map((topic, k) => new RuleTopic(topic, `${where}.topics[${k}]`)),
        where: rule.source === undefined ? where : `${rule.source.file}:${rule.source.line}: ${where}`,
      };
    });
  }

  /** First match wins. On delivery, the subscribe rules are applied to the topic itself. */
  allows(subject: RuleSubject, action: Action, topic: string): boolean {
    const found = this.first(subject, action, topic);
    return found === null ? this.noMatch : found.allowed;
  }

  explain(subject: RuleSubject, action: Action, topic: string): Explanation {
    return this.first(subject, action, topic) ?? { allowed: this.noMatch, rule: this.otherwise };
  }

  private first(subject: RuleSubject, action: Action, topic: string): Explanation | null {
    const asked = action === 'subscribe' ? sharedFilter(topic) : topic;
    const levels = asked.split('/');
    for (const rule of this.rules) {
      if (action === 'publish' ? !rule.publish : !rule.subscribe) continue;
      if (rule.who !== null && !rule.who(subject)) continue;
      let found: boolean | 'unsafe' = rule.topics.length === 0;
      for (let i = 0; i < rule.topics.length && found === false; i++) {
        found = rule.topics[i].matches(subject, action, asked, levels, rule.allow);
      }
      if (found === 'unsafe') return { allowed: false, rule: `${rule.where}: client id or user name with + or #` };
      if (found) return { allowed: rule.allow, rule: rule.where };
    }
    return null;
  }
}
