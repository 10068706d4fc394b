// The order of the documentation site: chapters and their pages, by the path of the Markdown file in docs/ without its
// extension. Used by scripts/site/site.ts. A page of docs/ that is missing here fails the build.

export interface Chapter {
  readonly title: string;
  readonly pages: readonly string[];
}

const within = (folder: string, names: string): string[] => names.split(' ').map((name) => `${folder}/${name}`);

export const CHAPTERS: readonly Chapter[] = [
  { title: 'Start', pages: ['index', 'contents', ...within('start', 'getting-started service containers moving-in')] },
  {
    title: 'Twelve jobs',
    pages: [
      ...within('jobs', 'databases alarms phone central-broker analytics deadlines control'),
      ...within('jobs', 'cameras meters shifts bytes whole-site'),
    ],
  },
  { title: 'Delivery', pages: within('delivery', 'promises queues store') },
  {
    title: 'Security and operation',
    pages: within('operation', 'users tls hardening changes backup upgrade monitoring troubleshooting message-path'),
  },
  {
    title: 'Further features',
    pages: [
      ...within('features', 'local-workers patterns testing services typescript requests ekuiper-neuron'),
      ...within('features', 'rules windows values topics recording sparkplug'),
      ...within('features', 'cloud metered-lines webhooks'),
      ...within('features', 'console rest-api accounts quotas tracing'),
      ...within('features', 'sites updaters standby proxy broker-engines embedding'),
    ],
  },
  {
    title: 'Reference',
    pages: [
      ...within('reference', 'config cli rest metrics errors sys message-json batch-format'),
      ...within('reference', 'nng-bridges mqtt-bridges outbound tables webhook-details worker-details job-details'),
      ...within('reference', 'exceptions queue-details backlogs store-details limits'),
      ...within('reference', 'logins rights change-details service-details site-details backup-details diagnostics'),
      ...within('reference', 'platforms from-mosquitto from-nanomq from-nginx interop'),
      'benchmarks',
    ],
  },
  { title: 'Contributing', pages: within('contributing', 'contributing architecture reliability') },
  { title: '中文', pages: ['zh/index', 'zh/*'] },
];
