// The order of the documentation site: chapters and their pages, by the path of the Markdown file in docs/ without its
// extension. Used by scripts/site/site.ts. A page of docs/ that is missing here fails the build.

export interface Chapter {
  readonly title: string;
  readonly pages: readonly string[];
}

const within = (folder: string, names: string): string[] => names.split(' ').map((name) => `${folder}/${name}`);

export const CHAPTERS: readonly Chapter[] = [
  {
    title: 'Start',
    pages: [
      'index',
      'contents',
      ...within('start', 'getting-started service containers from-mosquitto from-nanomq from-nginx'),
    ],
  },
  {
    title: 'Guides: connect',
    pages: [
      ...within('guides', 'whole-site analytics typescript local-workers requests ekuiper-neuron cameras'),
      ...within('guides', 'central-broker metered-lines cloud webhooks proxy proxy-topics rest-api embedding'),
    ],
  },
  {
    title: 'Guides: process messages',
    pages: within('guides', 'meters shifts bytes rules windows values databases topics recording sparkplug'),
  },
  { title: 'Guides: secure', pages: within('guides', 'tls users accounts quotas hardening') },
  {
    title: 'Guides: operate',
    pages: within(
      'guides',
      'console monitoring tracing changes sites backup standby upgrade updaters troubleshooting message-path',
    ),
  },
  {
    title: 'Concepts',
    pages: within('concepts', 'promises store queues nng-bridges mqtt-bridges outbound rights limits broker-engines'),
  },
  {
    title: 'Reference',
    pages: [
      ...within('reference', 'config cli rest errors sys metrics message-json batch-format interop'),
      'benchmarks',
    ],
  },
  { title: 'Contributing', pages: within('contributing', 'contributing architecture reliability') },
  { title: '中文', pages: ['zh/index', 'zh/*'] },
];
