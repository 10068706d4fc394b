// Every fuzz target by name, loaded on demand.
import type { Target } from './engine/input.ts';

export const TARGETS: Readonly<Record<string, () => Promise<Target>>> = {
  aclfile: async () => (await import('./acl-file.ts')).target,
  batch: async () => (await import('./batch.ts')).batch,
  broker: async () => (await import('./broker.ts')).target,
  config: async () => (await import('./config.ts')).target,
  filter: async () => (await import('./filter.ts')).target,
  inspect: async () => (await import('./inspect.ts')).target,
  packet: async () => (await import('./packet.ts')).target,
  passwordfile: async () => (await import('./password-file.ts')).target,
  property: async () => (await import('./property.ts')).target,
  proxy: async () => (await import('./proxy.ts')).target,
  remote: async () => (await import('./remote.ts')).target,
  spframe: async () => (await import('./sp-frame.ts')).target,
  spsocket: async () => (await import('./sp-socket.ts')).target,
  stream: async () => (await import('./stream.ts')).target,
  text: async () => (await import('./text.ts')).target,
  topic: async () => (await import('./topic.ts')).target,
  conversation: async () => (await import('./conversation.ts')).conversation,
  routing: async () => (await import('./conversation.ts')).routing,
  proxyheader: async () => (await import('./binary.ts')).proxyheader,
  clienthello: async () => (await import('./binary.ts')).clienthello,
  revocations: async () => (await import('./binary.ts')).revocations,
  greeting: async () => (await import('./binary.ts')).greeting,
  stored: async () => (await import('./binary.ts')).stored,
  mosquittodb: async () => (await import('./binary.ts')).mosquittodb,
  hocon: async () => (await import('./languages.ts')).hocon,
  foreign: async () => (await import('./languages.ts')).foreign,
  expression: async () => (await import('./languages.ts')).expression,
  pattern: async () => (await import('./languages.ts')).pattern,
  names: async () => (await import('./languages.ts')).names,
  json: async () => (await import('./documents.ts')).json,
  accounts: async () => (await import('./documents.ts')).accounts,
  documents: async () => (await import('./documents.ts')).documents,
  storelines: async () => (await import('./documents.ts')).storelines,
  ldap: async () => (await import('./ldap.ts')).target,
  sites: async () => (await import('./sites.ts')).target,
  sparkplug: async () => (await import('./sparkplug.ts')).target,
  wsframe: async () => (await import('./ws-frame.ts')).target,
};

/** Inputs for the targets that are slow: each is about four seconds of a server core. */
const RUNS: Readonly<Record<string, number>> = {
  aclfile: 4000,
  batch: 6000,
  broker: 2000,
  conversation: 1000,
  documents: 6000,
  foreign: 2000,
  hocon: 5000,
  inspect: 6000,
  pattern: 6000,
  remote: 2000,
  routing: 600,
  sites: 4000,
  sparkplug: 6000,
  spsocket: 3000,
  wsframe: 6000,
};

/** How many mutations a target gets after its seeds and corpus. */
export function runsOf(name: string): number {
  return RUNS[name] ?? 25_000;
}
