// Two network namespaces with a line between them, and the programs that run there.
import { type ChildProcessWithoutNullStreams, execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';

export const [NEAR, FAR] = ['10.9.0.1', '10.9.0.2'];

export function hasVeth(): boolean {
  return spawnSync('unshare', ['-rn', 'ip', 'link', 'add', 'near', 'type', 'veth']).status === 0;
}

export class Hosts {
  /** The words that run a command on each host. */
  near: string[] = [];
  far: string[] = [];
  private readonly children: ChildProcessWithoutNullStreams[] = [];

  async open(): Promise<void> {
    this.near = await this.hold(['unshare', '-rn']);
    this.far = await this.hold([...this.near, 'unshare', '-n']);
    await ip(
      this.near,
      'link set lo up',
      `link add near type veth peer name far netns ${this.children[1].pid}`,
      `address add ${NEAR}/24 dev near`,
    );
    await this.plugIn();
  }

  async plugIn(): Promise<void> {
    await ip(this.near, 'link set near up');
    await ip(this.far, `address replace ${FAR}/24 dev far`, 'link set far up');
  }

  /** Without its own link, the near host has no route, so its packets do not even leave. */
  unplug(link: 'far link' | 'own link'): Promise<unknown> {
    return link === 'own link' ? ip(this.near, 'link set near down') : ip(this.far, 'address flush dev far');
  }

  /** A killed program's connections would go on answering for 100 s, while those of a host without power are gone. */
  forgetOrphans(): Promise<unknown> {
    const [command, ...args] = this.far;
    return promisify(execFile)(command, [...args, 'sh', '-c', 'echo 1 > /proc/sys/net/ipv4/tcp_orphan_retries']);
  }

  /** The far host loses two packets in a row out of every seven, which is enough to look unreachable for a moment. */
  losePackets(): Promise<unknown> {
    const [command, ...args] = this.far;
    const rules = 'table ip line { chain in { type filter hook input priority 0; numgen inc mod 7 < 2 drop; }; }';
    return promisify(execFile)(command, [...args, '/usr/sbin/nft', rules]);
  }

  run([command, ...args]: readonly string[]): ChildProcessWithoutNullStreams {
    const child = spawn(command, args);
    this.children.push(child);
    return child;
  }

  /** Call it before removing a folder with sockets: a process that is still alive could make one there. */
  async close(): Promise<void> {
    await Promise.all(this.children.map((child) => child.kill('SIGKILL') && once(child, 'exit')));
  }

  private async hold(unshare: string[]): Promise<string[]> {
    const holder = this.run([...unshare, 'sh', '-c', 'echo; read end']);
    await once(holder.stdout, 'data');
    return ['nsenter', `--target=${holder.pid}`, '--user', '--net', '--preserve-credentials'];
  }
}

function ip([command, ...args]: string[], ...lines: string[]): Promise<unknown> {
  const done = promisify(execFile)(command, [...args, 'ip', '-batch', '-']);
  done.child.stdin?.end(lines.join('\n'));
  return done;
}
