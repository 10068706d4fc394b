// A supervisor whose bridges are changed one at a time, through apply() as the gateway does.
import type { BridgeOptions, BridgeType } from '../../src/core/bridge/bridge.ts';
import { Supervisor } from '../../src/core/bridge/supervisor.ts';

export class TestSupervisor extends Supervisor {
  async add(options: BridgeOptions): Promise<'ok' | 'exists'> {
    if (this.get(options.type, options.name) !== undefined) return 'exists';
    await this.apply([...this.list().map((status) => status.options), options]);
    return 'ok';
  }

  change(options: BridgeOptions): Promise<'ok' | 'missing'> {
    return this.replace(options.type, options.name, () => [options]);
  }

  enable(type: BridgeType, name: string, enable: boolean): Promise<'ok' | 'missing'> {
    return this.replace(type, name, (options) => [{ ...options, enable }]);
  }

  remove(type: BridgeType, name: string): Promise<'ok' | 'missing'> {
    return this.replace(type, name, () => []);
  }

  private async replace(
    type: BridgeType,
    name: string,
    by: (options: BridgeOptions) => BridgeOptions[],
  ): Promise<'ok' | 'missing'> {
    if (this.get(type, name) === undefined) return 'missing';
    const all = this.list().map((status) => status.options);
    await this.apply(
      all.flatMap((options) => (options.type === type && options.name === name ? by(options) : [options])),
    );
    return 'ok';
  }
}
