import type { Command } from 'commander'
import { VERSION } from '../base/version.ts'
import { examples } from './terminal/help.ts'
import { EXIT, printJson, type RunAction, type Terminal } from './terminal/terminal.ts'

export function addVersionCommand(command: Command, terminal: Terminal, run: RunAction): void {
  command
    .option('--json', 'print one JSON object, which includes the version of Node and the platform')
    .addHelpText('after', examples('vltava version --json'))
    .action((options: { readonly json?: boolean }) =>
      run(async () => {
        const { versions, platform, arch } = process
        if (options.json === true)
          printJson(terminal, { version: VERSION, node: versions.node, platform, arch })
        else terminal.stdout.write(`${VERSION}\n`)
        return EXIT.done
      }),
    )
}
