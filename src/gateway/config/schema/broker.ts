// The keys of broker (engine and memory profile), with type, default and description. Data for schema.ts. The wiring
// uses them: gateway/engine.ts, gateway/options.ts.

import { maskUrl } from '../../../core/base/net/url.ts';
import { urlHostProblem } from '../values.ts';
import { block } from './blocks.ts';
import { duration, masked, text, word } from './keys.ts';
import { ALWAYS, NATIVE } from './when.ts';

export const BROKER = block(
  {
    engine: word(['native', 'aedes'], {
      default: 'native',
      restart: true,
      text:
        'Broker engine. aedes: MQTT 3.1 and 3.1.1 only and no persistence, ' +
        'but several gateways can form one broker.',
      when: ALWAYS,
    }),
    profile: word(['normal', 'small'], {
      default: 'normal',
      restart: true,
      text:
        'Memory profile. small: for machines with 512MB or less. The heap grows in smaller steps, ' +
        'the store caches less, 2,000 topics are cached and counted, ' +
        'mqtt.memory_budget = 0 means an eighth of the memory (16MB to 64MB), ' +
        'max_client_write_buffer is at most 512KB, and a queue that is not stored at most 2MB. Throughput is lower.',
      when: ALWAYS,
    }),
    coalesce: duration({
      default: null,
      unit: 'ms',
      max: 100,
      text:
        'Latency that may be spent on serving many devices with one wake-up, which saves processor time. ' +
        'Not spent at low rates, while a client waits for each answer, with engine = aedes, ' +
        'or in an embedding program. Absent = 0, or 2ms with profile = small.',
      example: '2ms',
      when: NATIVE,
    }),
    redis: masked(
      maskUrl,
      text({
        default: null,
        restart: true,
        text: 'With engine = aedes: Redis server through which several gateways form one broker.',
        example: 'redis://127.0.0.1:6379',
        doubt: urlHostProblem,
        when: ALWAYS,
      }),
    ),
  },
  { unknown: 'error', text: 'Broker engine and memory profile.' },
);
