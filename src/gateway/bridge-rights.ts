// Warns in advance about bridges that lack permission to publish their incoming messages. Called by `tidegate check`.
// Checks only the global ACL file and acl.rules, for the users in BRIDGE_USERS. A rule whose topic depends on the
// message is reported only if all the topics that it can make are denied.
import { type AclFile, loadAclFile } from '../core/auth/acl/file.ts';
import { PLACEHOLDERS } from '../core/auth/acl/placeholder.ts';
import { type AclRuleOptions, AclRules, rulesFor } from '../core/auth/acl/rules.ts';
import { WRITE } from '../core/auth/acl/tree.ts';
import type { Identity } from '../core/auth/auth.ts';
import { sharedFilter } from '../core/mqtt/topic.ts';
import { samplesOf, shapesOfFilter, shapesOfReply } from '../core/mqtt/topic-shape.ts';
import type { MqttSubscriptionRule } from '../features/uplinks/keys/config.ts';
import { mapTopic } from '../features/uplinks/topic.ts';
import type { NngBridgeConfig } from './config/bridges.ts';
import type { Config } from './config/config.ts';
import { frameShape, JSON_FIELD } from './config/frame-shape.ts';
import { nngBridges } from './config/nng-bridges.ts';
import type { Position, Problem } from './config/problem.ts';

/** The user names under which bridges publish (bridge/nng/bridge.ts, uplinks/bridge.ts). */
const BRIDGE_USERS = { nng: 'nngproxy_bridge', mqtt: 'mqtt_bridge' } as const;
/** Stands for the client id that a bridge draws at its start. */
const DRAWN_ID = '\u0002';
/** Maximum comparisons of two texts, for all bridges together: about a second of work for a hint. */
const MAX_STEPS = 20_000_000;
/** Making a sample topic takes as long as this many comparisons. */
const SAMPLE_STEPS = 25;

interface Budget {
  steps: number;
}

/** False only if every topic of the shape is denied. */
type Judge = (shape: string) => boolean;

/** Where one rule publishes. */
interface Target {
  /** As the user has written it. */
  readonly text: string;
  /** See mqtt/topic-shape.ts. */
  readonly shapes: readonly string[];
}

interface Inbound {
  readonly key: string;
  readonly at: Position;
  readonly username: string;
  readonly clientId: string;
  readonly targets: readonly Target[];
}

/** Returns a warning for each bridge with a rule that may publish none of its messages. */
export async function bridgeRights(config: Config): Promise<Problem[]> {
  const { aclFile, acl } = config.auth;
  const file = aclFile === null ? null : await loadAclFile(aclFile).catch(() => null);
  if (file === null && acl === null) return [];
  const budget: Budget = { steps: MAX_STEPS };
  const judges = new Map<string, Judge>();
  return inbound(config).flatMap(({ username, clientId, key, at, targets }) => {
    if (targets.length === 0 || budget.steps < 0) return [];
    const who: Identity = { username, clientId, remoteAddress: '', listener: '', claims: null, internal: true };
    const mayBeGranted = judges.get(`${username} ${clientId}`) ?? judgeOf(who, file, config.auth, budget);
    judges.set(`${username} ${clientId}`, mayBeGranted);
    const denied = targets.find(({ shapes }) => !shapes.some(mayBeGranted));
    if (denied === undefined) return [];
    return [{ at, key, message: `its messages will be denied: user ${username} may not publish ${topicsOf(denied)}` }];
  });
}

/** Once the budget is used up, the judge grants everything, since a search that was cut short proves no denial. */
function judgeOf(who: Identity, file: AclFile | null, { acl, noMatch }: Config['auth'], budget: Budget): Judge {
  // Each filter is tried against all rules, and a fleet can have thousands for its devices.
  const own = rulesFor({ rules: acl ?? [], noMatch }, who);
  const rules = acl === null ? null : new AclRules({ rules: own, noMatch });
  const [ofFile, ofRules] = [file?.filtersOf(who) ?? [], filtersOf(own, who)].map((all) => all.map(withHead));
  // Beyond the longest filter, one more level changes no verdict.
  const depth = 1 + [...ofFile, ...ofRules].reduce((most, { filter }) => Math.max(most, filter.split('/').length), 0);
  const exceeds = (steps: number): boolean => (budget.steps -= steps) < 0;
  exceeds((ofFile.length + (acl?.length ?? 0)) * SAMPLE_STEPS);
  const mayPublish = (topic: string): boolean =>
    exceeds(ofRules.length) ||
    (file?.allows(who, topic, WRITE) !== false && rules?.allows(who, 'publish', topic) !== false);
  return (shape) => {
    const grants = (filters: string[]): boolean =>
      exceeds(depth * SAMPLE_STEPS) || [...samplesOf(shape, filters, depth)].some(mayPublish);
    // Most grants cover all topics of a shape, and then no filter has to be looked at.
    if (grants([]) || exceeds(ofFile.length + ofRules.length)) return true;
    const own = withHead(shape).head;
    const meeting = (filters: typeof ofFile): string[] =>
      filters
        .filter(({ head }) => head.startsWith(own) || own.startsWith(head))
        .map(({ filter }) => filter)
        .filter((filter) => exceeds(depth * SAMPLE_STEPS) || !samplesOf(shape, [filter], depth).next().done);
    const others = ['#', ...meeting(ofRules)];
    return ['#', ...meeting(ofFile)].some((one) => others.some((other) => grants([one, other])));
  };
}

/** The head is the text with which all topics of a filter or shape begin. */
function withHead(filter: string): { filter: string; head: string } {
  return { filter, head: filter.replace(/\/?[+#].*/s, '') };
}

function topicsOf({ text, shapes }: Target): string {
  if (shapes.includes('#')) return 'anything';
  return /[+#]/.test(shapes[0]) ? `any topic that "${text}" can become` : `"${shapes[0]}"`;
}

function filtersOf(rules: readonly AclRuleOptions[], who: Identity): string[] {
  const filled = (topic: string): string =>
    PLACEHOLDERS.reduce((text, { variable, nameOf }) => text.split(`\${${variable}}`).join(nameOf(who)), topic);
  return [...new Set(rules.flatMap(({ topics }) => topics.map((topic) => filled(topic.replace(/^@/, '')))))];
}

function inbound({ bridges }: Config): Inbound[] {
  const nng = nngBridges(bridges.nng)
    .filter(({ enable }) => enable)
    .map((bridge) => ({
      key: `bridges.nng.${bridge.type}.${bridge.name}`,
      at: bridge.source,
      username: BRIDGE_USERS.nng,
      clientId: bridge.clientId ?? DRAWN_ID,
      targets: nngTargets(bridge),
    }));
  const mqtt = bridges.mqtt
    .filter(({ enable }) => enable)
    .map((bridge) => ({
      key: `bridges.mqtt.${bridge.name}`,
      at: bridge.source,
      username: BRIDGE_USERS.mqtt,
      clientId: bridge.clientId || DRAWN_ID,
      targets: [...bridge.subscription.map(mqttTarget), ...(bridge.transparent ? [{ text: '#', shapes: ['#'] }] : [])],
    }));
  return [...nng, ...mqtt];
}

function nngTargets(bridge: NngBridgeConfig): Target[] {
  if ('subscription' in bridge) return bridge.subscription.filter(({ enable }) => enable).map(frameShape);
  if (bridge.type === 'rep')
    return bridge.publish ? [{ text: bridge.topics.join('", "'), shapes: bridge.topics.flatMap(shapesOfFilter) }] : [];
  if (bridge.type !== 'req') return [];
  const results = bridge.work
    .filter(({ enable, resultTopic }) => enable && resultTopic !== '')
    .map(({ resultTopic, localTopic }) => ({ text: resultTopic, shapes: shapesOfReply(resultTopic, localTopic) }));
  const replies = bridge.requests
    .filter(({ enable }) => enable)
    .map(({ responseTopic, responseFilter, localTopic }) => {
      // Without a response_topic, each requester chooses where its reply goes.
      const chosen = responseFilter ?? '#';
      if (responseTopic === '') return { text: chosen, shapes: shapesOfFilter(chosen) };
      return { text: responseTopic, shapes: shapesOfReply(responseTopic, localTopic) };
    });
  return [...results, ...replies];
}

function mqttTarget({ remoteTopic, localTopic, prefix, suffix }: MqttSubscriptionRule): Target {
  // A mapped topic cannot have wildcards, so other characters take their place meanwhile.
  const [plus, hash] = ['\u0003', '\u0004'];
  const mapping = { filter: sharedFilter(remoteTopic), target: localTopic.replace(JSON_FIELD, plus), prefix, suffix };
  const shapes = shapesOfFilter(remoteTopic).flatMap((shape) => {
    const mapped = mapTopic(mapping, shape.replaceAll('+', plus).replaceAll('#', hash));
    return mapped?.replaceAll(plus, '+').replaceAll(hash, '#') ?? [];
  });
  return { text: prefix + (localTopic || remoteTopic) + suffix, shapes: shapes.length > 0 ? shapes : ['#'] };
}
