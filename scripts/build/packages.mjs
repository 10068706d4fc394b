// Which npm packages a target needs, for scripts/setup.sh. Plain JavaScript: it must work without node_modules.
//   packages.mjs has all|start   exits with 0 if node_modules has these packages, as package-lock.json has locked them
//   packages.mjs stage FOLDER    writes a project there in which `npm ci` installs only the packages of `make start`
import { copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';

/** Only checks, tests and type declarations need these. They take most of the time and memory of an installation. */
const TOOLS = [
  /^@(?:11ty|biomejs|types|vitest)\//,
  /^(?:typescript|rolldown|vite|vitest|fast-check|playwright-core|axe-core)$/,
  /^(?:sparkplug-payload|swagger-typescript-api|yaml)$/,
];
/** npm's own list of what it has installed. */
const INSTALLED = 'node_modules/.package-lock.json';

const read = (file) => JSON.parse(readFileSync(file, 'utf8'));
const manifest = read('package.json');
const lock = read('package-lock.json');
const forStart = Object.entries(manifest.devDependencies).filter(([name]) => !TOOLS.some((tool) => tool.test(name)));

function has(set) {
  if (!existsSync(INSTALLED)) return false;
  const installed = read(INSTALLED).packages;
  return Object.entries(lock.packages).every(([place, { version, link, optional, devOptional }]) => {
    if (place === '' || link) return true;
    if (place in installed) return installed[place].version === version;
    if (forStart.some(([name]) => place === `node_modules/${name}`)) return false;
    return set === 'start' || optional || devOptional;
  });
}

function stage(folder) {
  mkdirSync(folder, { recursive: true });
  const reduced = { ...manifest, scripts: {}, devDependencies: Object.fromEntries(forStart) };
  writeFileSync(`${folder}/package.json`, JSON.stringify(reduced));
  for (const name of ['package-lock.json', '.npmrc']) if (existsSync(name)) copyFileSync(name, `${folder}/${name}`);
}

const [command, argument] = process.argv.slice(2);
if (command === 'stage') stage(argument);
else process.exitCode = has(argument) ? 0 : 1;
