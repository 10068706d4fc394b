// Whether a change of a key could let somebody in again. It errs on the safe side: a new value of a key that decides on
// access counts, unless it plainly admits fewer. Pure.
import type { Tree } from './config.ts';
import { same, valueAt } from './keep.ts';

type Path = readonly string[];

const SERVERS: readonly string[] = ['listeners', 'proxy', 'http_server', 'metrics'];
/** The keys of a server that decide on access. */
const GUARDS: readonly string[] = [
  ...['enable', 'bind', 'ip_addr', 'allow', 'deny', 'allow_anonymous', 'password_file', 'acl_file', 'mount_point'],
  ...['cacertfile', 'crlfile', 'psk_file', 'verify_peer', 'fail_if_no_peer_cert'],
  ...['auth', 'auth_type', 'username', 'password', 'users', 'jwt'],
];
const ROLES: readonly string[] = ['viewer', 'operator', 'admin'];

export function isOperator([section, key]: Path): boolean {
  return section === 'site' && key === 'operators';
}

export function isPassword([section, key]: Path): boolean {
  return section === 'auth' && key === 'password';
}

export function mayReadmit(path: Path, before: Tree, after: Tree): boolean {
  const [was, is] = [before, after].map((tree) => valueAt(tree, path));
  const [section, key] = [path[0], path.at(-1)];
  if (same(was, is) || (key === 'allow_anonymous' && String(is) === 'false')) return false;
  if (isPassword(path) && is === undefined) {
    // Without any user, everyone may get in.
    const hasUsers = Object.keys(valueAt(after, ['auth', 'password']) ?? {}).length > 0;
    return !hasUsers && valueAt(after, ['auth', 'allow_anonymous']) !== false;
  }
  if (section === 'auth' || section === 'plugins') return true;
  if (is === undefined || (key === 'enable' && String(is) === 'false')) return false;
  if (key === 'role') return ROLES.indexOf(String(is)) > ROLES.indexOf(String(was));
  const wasRemoved = was === undefined || path.length === 1;
  return isOperator(path) || (SERVERS.includes(section) && (wasRemoved || path.some((name) => GUARDS.includes(name))));
}

/** Why `--exact` is refused. */
export function readmissionText(keys: readonly string[]): string {
  return (
    `--exact could let somebody in again by changing ${keys.join(', ')}; put the site's value into the file, ` +
    'or make that change first without --exact (--unset hands a key back)'
  );
}
