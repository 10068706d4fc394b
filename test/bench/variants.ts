// Gateways with one feature each, for the loads that need one: the gateway of the other loads stays plain. Used by
// run.ts and crowds.ts.
import { Authority } from '../harness/certificates.ts';
import { Device, local } from './device.ts';
import { Server } from './server.ts';

export type VariantName = 'ruled' | 'wild' | 'tls' | 'ws' | 'bridged' | 'stored';

/** A running gateway. */
export interface Variant {
  readonly server: Server;
  /** For `tidegate bench`. */
  readonly args: readonly string[];
  stop(): Promise<void>;
}

/** The rule of json.ts. */
const RULE = `rules.hot {
  from = ["rules/in/+"]
  where = "payload.temp > 20 && payload.unit == \\"C\\""
  set = { device = "payload.device", temp = "payload.temp", hot = "payload.temp > 50" }
  to = "rules/out/{1}"
}
`;

export const WS = 'listeners.ws.bind = "127.0.0.1:{ws}/mqtt"';

/** A TLS listener in each broker's syntax, and the CA of its certificate. */
export function secured(): { authority: Authority; gateway: string; mosquitto: string } {
  const authority = new Authority();
  const { key, cert } = authority.issue({ name: 'localhost', alt: ['IP:127.0.0.1'] });
  const user = process.getuid?.() === 0 ? 'user root\n' : '';
  return {
    authority,
    gateway: `listeners.ssl { bind = "127.0.0.1:{tls}", keyfile = "${key}", certfile = "${cert}" }`,
    mosquitto: `${user}listener {tls} 127.0.0.1\nkeyfile ${key}\ncertfile ${cert}`,
  };
}

export async function startVariant(name: VariantName, root: string, nodeArgs: readonly string[]): Promise<Variant> {
  const ends: (() => unknown)[] = [];
  const start = async (conf: string): Promise<Server> => {
    const server = await Server.gateway(root, nodeArgs, conf);
    await server.start();
    ends.unshift(() => server.stop());
    return server;
  };
  const made = (server: Server, ...args: string[]): Variant => ({
    server,
    args,
    stop: async () => {
      for (const end of ends) await end();
    },
  });
  switch (name) {
    case 'ruled':
      return made(await start(RULE));
    case 'stored':
      return made(await start('persistence { enable = true, path = "{dir}/a.db", sync = ack }'));
    case 'ws': {
      const server = await start(WS);
      return made(server, '--url', `ws://127.0.0.1:${server.wsPort}/mqtt`);
    }
    case 'tls': {
      const { authority, gateway } = secured();
      ends.push(() => authority.remove());
      const server = await start(gateway);
      return made(server, '--url', `mqtts://127.0.0.1:${server.tlsPort}`, '--cafile', authority.ca);
    }
    case 'bridged': {
      const far = `mqtt://127.0.0.1:${(await start('')).port}`;
      const forwards = 'forwards = [ { local_topic = "bench/#", remote_topic = "bench/#", qos = 1 } ]';
      return made(
        await start(`bridges.mqtt.far { server = "${far}", proto_ver = 5, ${forwards} }`),
        '--sub-broker',
        far,
      );
    }
    case 'wild': {
      const server = await start('');
      for (let i = 0; i < 100; i++) {
        const device = await Device.connect(local(server.port), `wild-${i}`, 0);
        await device.subscribe(
          Array.from({ length: 100 }, (_, n) => (n % 2 === 0 ? `bench/+/${i}/${n}` : `+/${i}/${n}/#`)),
        );
      }
      return made(server);
    }
  }
}
