import type { Command } from 'commander'
import { VERSION } from '../base/version.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { printJson, type Terminal } from './terminal/terminal.ts'

export function addVersionCommand(command: Command, run: RunAction): void {
  command
    .option('--json', 'print one JSON object, which includes the version of Node and the platform')
    .addHelpText('after', examples('vltava version --json'))
    .action(run(printVersion))
}

function printVersion(options: { readonly json?: boolean }, terminal: Terminal): void {
  const { versions, platform, arch } = process
  if (options.json === true) printJson(terminal, { version: VERSION, node: versions.node, platform, arch })
  else terminal.stdout.write(`${VERSION}\n`)
}
