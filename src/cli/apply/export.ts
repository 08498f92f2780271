// `vltava export` writes a cluster's topics, group configs, ACLs, quotas and broker settings as a file that `vltava apply` can read.
import { chmod, realpath, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Command } from 'commander'
import { retryWhileBusy } from '../../io/storage/files/node-busy-files.ts'
import { VltavaError } from '../../model/errors.ts'
import { APPLY_FILE_MAX_BYTES } from '../../model/limits.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import { confirmedWrite } from '../terminal/confirmed-write.ts'
import { examples } from '../terminal/help-text.ts'
import { formatByteSize } from '../terminal/output.ts'
import { expandHome } from '../terminal/secret-file.ts'
import { EXIT, printToStderr, type RunAction, type Terminal, wallMs } from '../terminal/terminal.ts'
import { fetchState } from './fetch-state.ts'
import { ONLY_OPTION, parseOnly } from './only-option.ts'
import { writeApplyFile } from './write-file.ts'

interface ExportOptions extends CommonOptions {
  readonly output?: string
  readonly only?: readonly string[]
  readonly allowPartial?: boolean
}

export function addExportCommand(command: Command, terminal: Terminal, run: RunAction): void {
  withConnectionOptions(command)
    .option(
      '-o, --output <path>',
      'the file to write, which is replaced atomically (default: standard output)',
    )
    .option(...ONLY_OPTION)
    .option('--allow-partial', 'write what you may see, instead of failing if ACLs hide something')
    .option('--json', 'write JSON instead of YAML; the default for a path that ends in .json')
    .addHelpText('after', examples('vltava export -o topics.yaml', 'vltava export --only acls,quotas'))
    .action((options: ExportOptions) => run(() => exportState(options, terminal)))
}

async function exportState(options: ExportOptions, terminal: Terminal): Promise<number> {
  const { output = '-' } = options
  const sections = parseOnly(options.only)
  const actual = await withClient(options, terminal, ({ admin }) => fetchState(admin, []))
  const format = options.json === true || /\.json$/i.test(output) ? 'json' : 'yaml'
  const { text, omissions, warnings } = writeApplyFile(actual, sections, format)
  if (omissions.length > 0 && options.allowPartial !== true) {
    for (const omission of omissions) printToStderr(terminal, omission)
    printToStderr(
      terminal,
      'vltava: The export would be partial, so nothing was written. --allow-partial writes it anyway.',
    )
    return EXIT.failed
  }
  const bytes = Buffer.from(text)
  for (const warning of [...omissions, ...warnings]) printToStderr(terminal, `Warning: ${warning}`)
  if (bytes.length > APPLY_FILE_MAX_BYTES)
    printToStderr(
      terminal,
      `Warning: vltava apply reads at most ${formatByteSize(APPLY_FILE_MAX_BYTES)}. Split the export with --only.`,
    )
  if (output === '-')
    return (await confirmedWrite(terminal, bytes)) || terminal.isOutputClosed() ? EXIT.done : EXIT.failed
  try {
    await replaceFile(expandHome(output), bytes)
  } catch (cause) {
    throw new VltavaError(
      'STORAGE_ERROR',
      `${output} cannot be written (${(cause as Error).message.split(',', 1)[0]}). Give the path of a file in a writable directory.`,
      { cause },
    )
  }
  printToStderr(terminal, `Wrote ${output}.`)
  return EXIT.done
}

/** Readers see the old or the new content, never a part. The file keeps its mode, and a symbolic link stays one. */
async function replaceFile(path: string, bytes: Uint8Array): Promise<void> {
  const existing = await stat(path).catch(() => null)
  // A rename would put a file in the place of a pipe or a device such as /dev/stdout.
  if (existing !== null && !existing.isFile()) return await writeFile(path, bytes)
  const target = existing === null ? path : await realpath(path)
  const temporary = join(dirname(target), `.vltava-export-${process.pid}-${wallMs()}`)
  try {
    await writeFile(temporary, bytes, { flag: 'wx', flush: true, mode: existing === null ? 0o666 : 0o600 })
    if (existing !== null) await chmod(temporary, existing.mode)
    await retryWhileBusy(() => rename(temporary, target))
  } finally {
    await rm(temporary, { force: true })
  }
}
