// Every fuzz target on its stored corpus, and the fuzzer itself on a planted bug. `make search NAME=fuzz` searches for
// new inputs.
import { describe, expect, it } from 'vitest';
import { instrument } from '../../harness/instrument.ts';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import { Fuzzer } from './engine/fuzzer.ts';
import { feed, readCorpus, seedsOf } from './engine/input.ts';
import { TARGETS } from './targets.ts';

/** For targets that generate their own input; whole conversations are too slow and only run their corpus. */
const RANDOM_INPUTS = rounds(100, 2000);
const CONVERSATIONS = ['conversation', 'routing', 'remote', 'spsocket'];

describe.each(Object.keys(TARGETS))('fuzz target %s', (name) => {
  it('passes on its corpus and seeds', { timeout: 600_000 }, async () => {
    const target = await TARGETS[name]();
    const corpus = readCorpus(name);
    expect(corpus).not.toEqual([]);
    for (const input of [...corpus, ...seedsOf(target, new Random(1))]) await feed(target, input);
    if ('read' in target || CONVERSATIONS.includes(name)) return;
    for (let seed = 1; seed <= RANDOM_INPUTS; seed++) await target.once(new Random(seed));
  });
});

it('the fuzzer finds four bytes and a word that random input would not', async () => {
  const { text, end, words } = instrument(
    `(b) => {
      if (b[0] === 7) switch (b[1]) {
        case 99: if (b[2] === 200 && b[3] === 31 ? b.includes('open sesame') : false) throw new Error('found');
      }
    }`,
    0,
    (n) => `$hits[${n}]++`,
  );
  const hits = new Uint8Array(16);
  const decode = new Function('$hits', `return ${text}`)(hits);
  const run = async (input: Buffer): Promise<Buffer> => decode(input) ?? input;
  const fuzzer = new Fuzzer(run, hits, [{ name: 'planted', first: 0, end, words }]);
  const random = new Random(1);
  const search = async (): Promise<void> => {
    await fuzzer.offer(Buffer.alloc(4));
    while (fuzzer.inputCount < 2_000_000) await fuzzer.step(random);
  };
  await expect(search()).rejects.toThrow('found');
});
