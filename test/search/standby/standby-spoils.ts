// Ways to make a standby unable to take over without its process being told, each with the reason it must then give.
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { Authority } from '../../harness/certificates.ts';
import { PG_PASSWORD } from '../../harness/postgres.ts';
import type { TestNode } from '../../harness/standby.ts';

/** Configuration that names the files of spoilableFiles(). */
export const SPOILABLE = `persistence.password_file = "{dir}/db.password"
  listeners.ssl { bind = "127.0.0.1:0", certfile = "{dir}/server.pem", keyfile = "{dir}/server.key"
    password_file = "{dir}/users", acl_file = "{dir}/rights" }
  validation.v { topics = ["checked"], content = json, schema_file = "{dir}/schema.json" }
  plugins = ["./plugin.mjs"]`;

export function spoilableFiles(): Record<string, string> {
  const authority = new Authority();
  const [own, other] = [authority.issue({ name: 'own' }), authority.issue({ name: 'other' })];
  const [cert, key, otherKey] = [own.cert, own.key, other.key].map((file) => readFileSync(file, 'utf8'));
  authority.remove();
  return {
    'db.password': PG_PASSWORD,
    'server.pem': cert,
    'server.key': key,
    'other.key': otherKey,
    users: '',
    rights: 'topic readwrite #\n',
    'schema.json': '{}',
    'plugin.mjs': 'export default { subscribed() {} };',
  };
}

export interface Spoil {
  readonly reason: RegExp;
  /** Returns how to mend it. */
  spoil(node: TestNode): Promise<() => unknown>;
}

function changed(file: string, reason: RegExp, change: (node: TestNode, text: string) => void): Spoil {
  const spoil = async (node: TestNode): Promise<() => void> => {
    const text = readFileSync(node.path(file), 'utf8');
    rmSync(node.path(file));
    change(node, text);
    return () => {
      rmSync(node.path(file), { recursive: true, force: true });
      node.write(file, text);
    };
  };
  return { reason, spoil };
}

const replaced = (file: string, text: string, reason: RegExp): Spoil =>
  changed(file, reason, (node) => node.write(file, text));

export const SPOILS: Readonly<Record<string, Spoil>> = {
  'a key of another certificate': changed('server.key', /server\.(pem|key)/, (node) =>
    node.write('server.key', readFileSync(node.path('other.key'), 'utf8')),
  ),
  'half a certificate': changed('server.pem', /cut off/, (node, text) => node.write('server.pem', text.slice(0, 200))),
  'no ACL file': changed('rights', /rights/, () => {}),
  'a typo in the ACL file': replaced('rights', 'topik read #\n', /rights/),
  'a folder for a password file': changed('users', /users/, (node) => mkdirSync(node.path('users'))),
  'a broken schema': replaced('schema.json', '{', /schema/),
  'a broken plugin': replaced('plugin.mjs', 'export default {', /plugin/),
  'a wrong password for the database': replaced('db.password', 'wrong', /password authentication failed/),
  'its port in use': {
    reason: /already in use/,
    spoil: async ({ mqtt }) => {
      const squatter = createServer((socket) => socket.destroy());
      // The rehearsal may be trying the port at this very moment.
      while (!(await once(squatter.listen(mqtt, '127.0.0.1'), 'listening').catch(() => null)));
      return () => squatter.close();
    },
  },
};
