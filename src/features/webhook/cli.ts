// `tidegate ctl webhook test`: sends a trial message. Exit code 1 unless the service accepts it.
import type { Command } from 'commander';
import { GatewayError } from '../../core/base/errors.ts';
import { printable } from '../../tools/cli/ctl/table.ts';
import { type Adder, say } from '../../tools/cli/ctl/work.ts';

export function addWebhookCommands(ctl: Command, add: Adder): void {
  add<{ readonly payload: string }>(
    ctl.command('webhook').description('the HTTP services to which rules send'),
    'test [name]',
    "send one message, past the queue, and show the service's answer; without a name, to the block webhook",
    async (work, { payload }, [name]) => {
      const { data } = await work.call('POST /test_webhook', { body: { name: name || null, payload } });
      say(work, data, `${printable(data.answer)}\n`);
      if (!data.accepted) throw new GatewayError('CLI-FAILED', 'the service has not accepted the message');
    },
  ).option('--payload <text>', 'body of the request', '{"text":"A test from Tidegate"}');
}
