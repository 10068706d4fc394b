// One drawn sequence of changes, trials, restarts, edits by a person, broken files and a full disk. The model holds
// only what the desk has been told. After every write, a copy of the box starts as if the power had failed there:
//  1. It admits nobody whom the newest confirmed configuration refuses, and lacks nothing but what fails.
//  2. It runs nothing that was not kept.
//  3. The desk reaches it with the key that it was last told is valid.
// Neither --exact, nor a lock, nor a plugin that fails lets anybody in whom the last explicit command has shut out.
// A request that names keys changes no other key, whatever the person has edited in the main file without a reload.
import assert from 'node:assert/strict';
import type { KeptDisk } from '../../../src/gateway/changes/machine.ts';
import type { Loaded, Tree } from '../../../src/gateway/config/config.ts';
import { same } from '../../../src/gateway/config/keep.ts';
import { Random } from '../../harness/random.ts';
import {
  type Asking,
  at,
  BASE,
  isOnline,
  LOCKING_EDIT,
  operatorsOf,
  Process,
  remembered,
  type Settings,
  World,
  withEdit,
  withSettings,
} from './world.ts';

const UPLINK = 'bridges.mqtt.up';
const CHANGES: readonly Settings[] = [
  { 'site.operators.bob': null, 'auth.password.old': null },
  { 'site.operators.anna': null, 'site.operators.bob': null },
  { 'site.operators.anna': null, 'site.operators.bob': null },
  { 'site.operators.carl': null },
  { 'site.operators.carl.role': 'admin' },
  { 'site.operators.carl.role': 'admin' },
  { 'auth.allow_anonymous': 'false', 'auth.acl_file': 'acl' },
  { 'auth.password.guest': 'secret' },
  { 'listeners.ws.enable': 'true', 'listeners.ws.bind': 'port' },
  { 'listeners.tcp.enable': 'false' },
  { [`${UPLINK}.server`]: 'wrong' },
  { [`${UPLINK}.server`]: 'spare', [`${UPLINK}.username`]: 'at-spare' },
  { [`${UPLINK}.username`]: 'at-spare' },
  { 'log.format': 'json' },
  { plugins: 'throws' },
  { plugins: 'refuses', 'log.format': 'json' },
  { plugins: 'exits' },
  { plugins: 'good' },
];

/** What a start has to run. */
interface Told {
  /** The files before any edit, with the kept changes. */
  readonly tree: Tree;
  /** The person's edit that is confirmed, and the one that was taken back or is on trial. */
  readonly edit: number;
  readonly rejected: number | null;
  /** The operator who has last changed the operators. */
  readonly key: string;
}

/** Without the keys that a start may take back. */
const live = ({ log, ...rest }: Tree): Tree => rest;

/** Everyone who gets in, and whether they may use any topic. */
const admitted = remembered((tree: Tree): string[] => {
  const users = [
    ...Object.keys(at(tree, 'auth.password') ?? {}),
    ...(at(tree, 'auth.allow_anonymous') === 'false' ? [] : ['anyone']),
  ];
  const rights = at(tree, 'auth.acl_file') === undefined ? [...users, 'any topic'] : users;
  if (tree.plugins === undefined) rights.push('those whom a plugin refuses');
  const doors = ['tcp', 'ws'].filter((name) => at(tree, `listeners.${name}.enable`) === 'true');
  return [...operatorsOf(tree), ...doors.flatMap((door) => rights.map((right) => `${right} at ${door}`))];
});

/** The keys that a request must leave alone. --exact names all kept keys, but none of the person's users. */
function unnamed(tree: Tree, settings: Settings, isExact: boolean): unknown {
  if (isExact) return Object.keys(at(tree, 'auth.password') ?? {}).filter((name) => name.startsWith('local'));
  // `mqtt` is the person's edit of 50-console.conf, which every request reads.
  return withSettings(tree, Object.fromEntries([...Object.keys(settings), 'mqtt'].map((key) => [key, null])));
}

export class Sequence {
  readonly steps: string[] = [];
  /** Starts that were checked. */
  cuts = 0;
  private readonly random: Random;
  private readonly world = new World();
  private told: Told = { tree: BASE, edit: 0, rejected: null, key: 'anna' };
  private readonly editsOf = remembered((_: Tree): Tree[] => []);
  private process: Process | null = null;
  private end = (_: string | null): void => {};
  private isUp = (): void => {};
  private failure: Promise<unknown> = Promise.resolve();
  /** The disk was full, so it may not say that the files were taken back. The gateway warns of that. */
  private mayLag = false;
  /** The change of the last restart on trial. It has one start. */
  private tried: readonly Told[] = [];
  /** The edit of a restart that the disk has recorded and then refused. It is as after a power cut at that write. */
  private halfTried: number | null = null;
  /** The first edit that has changed 50-console.conf too. */
  private handEdit = Number.POSITIVE_INFINITY;

  constructor(seed: number) {
    this.random = new Random(seed);
  }

  async run(): Promise<void> {
    const { random, world } = this;
    await this.boot();
    for (let left = 4 + random.below(6); left > 0; left--) {
      const kind = random.below(20);
      if (kind < 13) await this.change();
      else if (kind < 15) this.personEdits();
      else if (kind < 17) world.broken = this.note('broken', random.pick([[], ['acl'], ['port'], ['acl', 'port']]));
      else if (kind < 18) await this.fillOrFree();
      else await this.reboot(random.below(2) === 0);
    }
    world.broken = this.note('broken', random.pick([[], ['acl'], ['port']]));
    await this.reboot(false);
  }

  private get running(): Process {
    return this.process as Process;
  }

  private note<T>(what: string, value: T): T {
    this.steps.push(`${what} ${JSON.stringify(value)}`);
    return value;
  }

  private personEdits(): void {
    const { world } = this;
    const { kept, files } = world.disk.record;
    this.note('the person edits the main file', ++world.edit);
    // An edit would hand the keys that wait for a restart to the person, errors and all.
    if (this.random.below(4) > 0 || kept || files || this.mayLag || this.running.trials.asked) return;
    this.handEdit = Math.min(this.handEdit, this.note('and 50-console.conf', world.edit));
    world.disk = { ...world.disk, text: `${world.disk.text}mqtt.max_qos = "1"\n` };
  }

  private async fillOrFree(): Promise<void> {
    const isFull = this.world.room !== Number.POSITIVE_INFINITY;
    this.world.room = this.note('room', isFull ? Number.POSITIVE_INFINITY : this.random.below(3));
    this.mayLag = true;
    if (!isFull) return;
    await this.during([], () => this.running.wait(5000, 5000));
    [this.mayLag, this.halfTried] = [false, null];
  }

  /** One trial with all its requests, or a change that needs none. */
  private async change(): Promise<void> {
    const { random, world } = this;
    assert.equal(this.running.trials.asked, null, 'the last trial is still open');
    const isLocal = random.below(5) === 0;
    const operators = operatorsOf(this.running.tree);
    const operator = isLocal ? undefined : random.pick([...operators, ...operators.slice(-1)]);
    const asking: Asking = { operator, needsConfirmation: random.below(2) === 0 };
    const hasTrial = !isLocal || asking.needsConfirmation;
    let asked = this.told;
    let isOpen = false;
    let hasReloaded = false;
    for (let left = asking.needsConfirmation ? 1 + random.below(2) : 1; left > 0; left--) {
      // Changes of one section can hide each other.
      const unkept = [...this.running.revision.set.keys()].map((key) => key.split('.')[0]);
      const near = CHANGES.filter((one) => unkept.includes(Object.keys(one)[0].split('.')[0]));
      const isNear = near.length > 0 && random.below(2) === 0;
      const drawn = random.below(12) === 0 ? {} : random.pick(isNear ? near : CHANGES);
      const keys = Object.keys(drawn);
      // At the box itself, an admin may cut the desk off.
      const settings = isLocal && keys.some((key) => /^(site|bridges)/.test(key)) ? {} : drawn;
      const keep =
        Object.values(settings).includes(null) || (settings === drawn && keys.length > 0 && random.below(3) > 0);
      // It would end the person's edit of 50-console.conf too.
      const isExact = keep && !isLocal && this.handEdit > world.edit && random.below(4) === 0;
      const isReload = Object.keys(settings).length === 0;
      const base = this.handEdit > world.edit ? asked.tree : withSettings(asked.tree, { 'mqtt.max_qos': '1' });
      const tree = keep ? withSettings(isExact ? BASE : base, settings) : base;
      const isNewKey = !same(at(tree, 'site') as Tree, at(asked.tree, 'site') as Tree);
      const files = isReload ? { edit: world.edit, rejected: null } : {};
      const next = { ...asked, ...files, tree, key: (isNewKey && operator) || asked.key };
      const onTrial = isReload ? { ...this.told, rejected: world.edit } : this.told;
      const applied = hasTrial ? onTrial : next;
      this.note(isExact ? 'exact' : keep ? 'keep' : 'set', [settings, asking]);
      await this.during([applied], async () => {
        const others = (): unknown => unnamed(this.running.revision.beforeEdits.tree, settings, isExact);
        const before = others();
        if (!(await this.running.ask(settings, keep, asking, isExact))) return;
        if (isReload) hasReloaded = true;
        else assert.deepEqual(others(), before, 'a request applies a key that it does not name');
        const returning = admitted(BASE).filter(
          (who) => admitted(tree).includes(who) && !admitted(asked.tree).includes(who),
        );
        assert.deepEqual(returning, [], 'a revocation is undone');
        [this.told, asked, isOpen] = [applied, next, hasTrial];
      });
      const { started, revision } = this.running;
      if (started.leftOut?.closing && revision.beforeEdits.tree.plugins)
        assert.deepEqual(admitted(this.running.tree), operatorsOf(this.running.tree), 'a change opens a closed box');
      if (isOpen && random.below(10) === 0) this.personEdits();
      if (!hasTrial && random.below(4) === 0) return this.reboot(false);
    }
    if (isOpen) await this.endTrial(asking, asked, hasReloaded);
  }

  private async endTrial(asking: Asking, asked: Told, hasReloaded: boolean): Promise<void> {
    const { random, world } = this;
    const { operator, needsConfirmation } = asking;
    const isReached = (): boolean =>
      operator === undefined || (isOnline(this.running.tree) && operatorsOf(this.running.tree).includes(operator));
    let isStart = false;
    if (needsConfirmation && isReached() && random.below(3) === 0) {
      this.note('restart', asking);
      const tried = { ...asked, edit: world.edit };
      const rejected = { ...this.told, rejected: world.edit };
      // Its first start runs the change, on trial.
      await this.during(
        [tried, rejected],
        async () => {
          isStart = await this.running.restart(asking);
        },
        true,
      );
      if (isStart) {
        [this.told, this.tried, asked] = [rejected, [tried], tried];
        await this.running.wait();
        await this.boot(tried);
        if (this.running.trials.asked === null) return;
      } else if (world.disk.record.kept?.trial) this.halfTried = world.edit;
    }
    const how = this.note('end', random.pick(['confirm', 'confirm', 'confirm', 'confirm', 'revert', 'wait', 'cut']));
    if (how === 'cut') return this.reboot(false);
    const { running } = this;
    const { run } = running.trials;
    const rejected = isStart || !hasReloaded ? this.told : { ...this.told, rejected: world.edit };
    await this.during([asked, rejected], async () => {
      if (how === 'revert') await running.trials.fail('taken back');
      else if (how === 'confirm' && isReached()) running.trials.setConfirming(true);
      await running.wait();
      if (run.outcome === null && running.ending === undefined) await this.clearWayBack();
      this.told = run.outcome?.ok ? asked : rejected;
    });
    if (running.ending !== undefined) await this.boot();
  }

  /** A trial stays open while the previous configuration cannot run. It must end by itself once that can. */
  private async clearWayBack(): Promise<void> {
    const { running, world } = this;
    const previous = running.trials.asked?.previous;
    assert.ok(previous && (await world.whyNot(previous.effective)), 'a trial outlasts its time');
    world.broken = this.note('broken', []);
    await running.wait(5000, 5000);
    assert.notEqual(running.trials.run.outcome, null, 'going back is not tried again');
  }

  /** @param isClean the process ends in good order first */
  private async reboot(isClean: boolean): Promise<void> {
    this.note('reboot', { isClean });
    if (isClean) this.running.ending = null;
    await this.boot();
  }

  /** Ends the process as it wants, or else kills it, and runs the next one until its start has been judged. */
  private async boot(tried?: Told): Promise<void> {
    const { world } = this;
    const before = world.disk;
    const isOnTrial = (): boolean => this.running.trials.asked !== null;
    await this.during(tried === undefined ? [] : [tried], async () => {
      do {
        const ending = this.process?.ending;
        const up = new Promise<void>((resolve) => {
          this.isUp = resolve;
        });
        if (ending !== undefined) this.running.trials.stop();
        if (ending !== undefined) this.end(ending);
        if (ending === null) await this.failure;
        if (typeof ending !== 'string') this.failure = world.start((loaded, fallback) => this.serve(loaded, fallback));
        await Promise.race([up, this.failure]);
        if (!isOnTrial() || tried === undefined) await this.running.wait();
      } while (this.running.ending !== undefined);
      if (!isOnTrial()) this.told = this.judge(this.running.started, [this.told], world.disk);
    });
    const { started, trials } = this.running;
    const { plugins } = world.loadKept([], before.text).tree;
    if (started.insteadOf)
      assert.notDeepEqual(trials.faults(), [], 'an edit does not run, and the box is not degraded');
    if (isOnTrial() || started.insteadOf || before.record.kept?.trial || this.mayLag) return;
    if (plugins !== 'exits' && (before.record.kept?.crashes ?? 0) < 3)
      assert.equal(
        at(started.tree, 'log.format'),
        at(world.loadKept([], before.text).tree, 'log.format'),
        'a key that works is lost',
      );
    if (started.tree.plugins !== plugins || started.leftOut || before.record.loss)
      assert.notDeepEqual(trials.faults(), [], 'changes are missing, and the box is not degraded');
  }

  private async serve(...[loaded, fallback]: [Loaded, ConstructorParameters<typeof Process>[2]]): Promise<void> {
    this.process = new Process(this.world, loaded, fallback);
    await this.process.trials.start(async () => {});
    return new Promise((resolve, reject) => {
      this.end = (reason) => (reason === null ? resolve() : reject(new Error(reason)));
      this.isUp();
    });
  }

  /**
   * Does something, and cuts the power of a copy after each of its writes.
   * @param pending what it may lead to
   * @param isUndecided that holds after it too
   */
  private async during(pending: readonly Told[], act: () => Promise<unknown>, isUndecided = false): Promise<void> {
    const { world } = this;
    const before = this.told;
    await act();
    const disks = world.history.splice(0);
    for (const disk of disks.slice(0, -1)) await this.cut(disk, [before, ...pending, this.told]);
    const isOpen = isUndecided || (world.disk.record.kept?.trial !== undefined && pending.length > 0);
    if (disks.length > 0 || this.told !== before) await this.cut(world.disk, [this.told, ...(isOpen ? pending : [])]);
  }

  private async cut(disk: KeptDisk, allowed: readonly Told[]): Promise<void> {
    const copy = Object.assign(new World(), { disk, edit: this.world.edit, broken: this.world.broken });
    this.cuts++;
    const isUntried = disk.record.kept?.trial !== undefined && disk.record.kept.crashes === 0;
    // A later request of another operator can ask for the same tree, but the one on disk is that of the restart.
    this.judge(await copy.start(async (loaded) => loaded), isUntried ? [...this.tried, ...allowed] : allowed, disk);
  }

  private treeOf({ tree, edit }: Told): Tree {
    const trees = this.editsOf(tree);
    trees[edit] ??= withSettings(withEdit(tree, edit), {
      ...(edit < this.handEdit ? {} : { 'mqtt.max_qos': '1' }),
      ...(edit < LOCKING_EDIT ? {} : { 'auth.password.guest': null }),
    });
    return trees[edit];
  }

  /** Returns which of the allowed configurations a start has chosen. */
  private judge({ tree, leftOut }: Loaded, allowed: readonly Told[], disk: KeptDisk): Told {
    const { edit, broken } = this.world;
    const whole = leftOut?.whole?.tree ?? tree;
    const choices = allowed.flatMap((told) => [
      told.rejected === edit ? told : { ...told, edit, rejected: null },
      ...(this.mayLag ? [{ ...told, edit, rejected: null }] : []),
      ...(this.halfTried === edit ? [{ ...told, rejected: edit }] : []),
    ]);
    const told = choices.find(
      (one) => at(whole, `auth.password.local${one.edit}`) && same(live(whole), live(this.treeOf(one))),
    );
    const confirmed = this.treeOf(told ?? choices[0]);
    const shown = (): string => JSON.stringify({ runs: tree, confirmed, disk });
    const strangers = admitted(tree).filter((who) => !admitted(confirmed).includes(who));
    if (strangers.length > 0) assert.fail(`a start admits ${strangers.join(', ')}: ${shown()}`);
    if (told === undefined) assert.fail(`a start does not run what was confirmed: ${shown()}`);
    if (!isOnline(tree) || !operatorsOf(tree).includes(told.key)) assert.fail(`${told.key} is locked out: ${shown()}`);
    const hasCrashed = (disk.record.kept?.crashes ?? 0) >= 3;
    if (leftOut?.closing && (hasCrashed || ['throws', 'exits'].includes(String(confirmed.plugins)))) return told;
    const isLeft = (who: string): boolean =>
      who.endsWith(' at ws') ? broken.length > 0 : who.includes(' at ') && broken.includes('acl');
    if (admitted(confirmed).some((who) => !admitted(tree).includes(who) && !isLeft(who)))
      assert.fail(`more is left out than what fails: ${shown()}`);
    return told;
  }
}
