// docs/reference/cli.md: the help of every command, as `--help` prints it, with shared options described once.
import type { Command } from 'commander';
import { wholeProgram } from '../../src/tools/cli/cli.ts';
import { sharedTexts } from './shared.ts';
import { cell, table } from './table.ts';

/** Fixed, so that the page does not depend on the terminal. */
const WIDTH = 80;

function subcommands(command: Command): Command[] {
  return command
    .createHelp()
    .visibleCommands(command)
    .filter((child) => child.name() !== 'help');
}

/** Includes examples and notes, which commander's helpInformation() omits. */
function helpOf(command: Command): string {
  const parts: string[] = [];
  command.configureOutput({
    writeOut: (text) => parts.push(text),
    getOutHelpWidth: () => WIDTH,
    getOutHasColors: () => false,
  });
  command.outputHelp();
  return parts.join('').replaceAll(/ +$/gm, '').trim();
}

/** An option in a help text: its flags, and its description with any further lines. */
const OPTION = /^ {2}(-\S+(?: \S+)*) {2,}(.+(?:\n {4,}.+)*)/gm;

function oneLine(text: string): string {
  return text.replaceAll(/\s+/g, ' ');
}

/** Leaves out `--help`, lines that only repeat the heading, and the list of subcommands, which have their sections. */
function sections(parent: Command, words: string): string[] {
  return subcommands(parent).flatMap((command) => {
    const name = `${words} ${command.name()}`;
    const heading = `${parent.parent === null ? '##' : '###'} ${name}`;
    const help = helpOf(command)
      .replace(/\n {2}(?:-h, )?--help .*/, '')
      .replace(/\n\nOptions:(?!\n )/, '')
      .replace(/\n\nCommands:(?:\n .*)+/, '')
      .replace(new RegExp(`^Usage: ${name} \\[options\\](?: \\[command\\])?\n\n`), '')
      .replace(new RegExp(`\n  ${name}$`, 'm'), '')
      .replace(/\n\nExample:(?!\n )/, '');
    const links = subcommands(command).map((one) => `[${one.name()}](#${name.replaceAll(' ', '-')}-${one.name()})`);
    const index = links.length === 0 ? '' : `\nCommands: ${links.join(', ')}.`;
    return [`${heading}\n\`\`\`text\n${help}\n\`\`\`${index}`, ...sections(command, name)];
  });
}

/** `sub` connects as `pub` does, so its section only names the options that the two have in common. */
function subAsPub(all: readonly string[]): string[] {
  const pub = all.find((section) => section.startsWith('## tidegate pub\n')) ?? '';
  const ofPub = new Set(pub.match(OPTION)?.map(oneLine));
  return all.map((section) => {
    if (!section.startsWith('## tidegate sub\n')) return section;
    const short = section.replaceAll(OPTION, (whole, flags) => (ofPub.has(oneLine(whole)) ? `  ${flags}` : whole));
    return `${short}\nIts options without a description are those of [pub](#tidegate-pub).`;
  });
}

/** The whole page. */
export async function cliMarkdown(): Promise<string> {
  const program = await wholeProgram();
  const index = subcommands(program).map((one) => [
    `[${one.name()}](#tidegate-${one.name()})`,
    cell(one.description().split('\n')[0]),
  ]);
  const body = subAsPub(sections(program, 'tidegate')).join('\n\n');
  const shared = sharedTexts([...body.matchAll(OPTION)].map(([, flags, text]) => [flags, oneLine(text)]));
  return `${[
    '# Command line reference',
    'Generated from the command definitions by `make docs`. Every command prints its own part with `--help`.',
    table(['command', 'purpose'], index),
    'Exit codes, unless a command lists its own: 0 success, 1 failure, 64 invalid command line, 78 invalid configuration.\n' +
      '[Errors and log messages](errors.md) lists the exit code of each error.',
    '## Shared options\nAn option that a command lists without a description has the meaning given here.',
    table(
      ['option', 'meaning'],
      [...shared].map(([flags, text]) => [`\`${flags.replaceAll('|', '\\|')}\``, cell(text)]),
    ),
    body.replaceAll(OPTION, (whole, flags, text) => (shared.get(flags) === oneLine(text) ? `  ${flags}` : whole)),
  ].join('\n\n')}\n`;
}
