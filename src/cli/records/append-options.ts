// The flags that make `vltava produce` send its whole input as one "append": a batch of one key that is stored completely or not at all. An
// id makes the append safe to repeat, and a condition makes it depend on the key's version or the partition's end offset.
import type { Command } from 'commander'
import { parseVersion } from '../../client/keys/versions.ts'
import type { AppendOptions } from '../../client/typed/keys/key-options.ts'
import { toVltavaError } from '../../model/errors.ts'
import { ID_MAX_BYTES } from '../../model/keys.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parseInteger } from '../terminal/text-options.ts'
import type { DelayFlags } from './delay-options.ts'

export interface AppendFlags {
  readonly id?: string
  readonly keepIds?: boolean
  readonly ifVersion?: string
  readonly ifAbsent?: boolean
  readonly ifEndOffset?: string
}

export function withAppendOptions(command: Command): Command {
  return command
    .option(
      '--id <id>',
      'store the input only if the log has no append with this key and id; with an id or a condition, all records need the same key, all or none are stored, and the new version is printed',
    )
    .option(
      '--keep-ids',
      'with --input json and an indexed topic: remember the id of each copied record that has one; such records get new timestamps',
    )
    .option(
      '--if-version <version>',
      'store the input only if its key has this version (see "get --json"); otherwise exit with 3',
    )
    .option('--if-absent', 'store the input only if its key has no value; otherwise exit with 3')
    .option(
      '--if-end-offset <offset>',
      'store the input only if its partition ends at this offset; otherwise exit with 3',
    )
}

/** Returns null for a plain produce. */
export function parseAppendFlags(
  flags: AppendFlags & DelayFlags,
  { acks, compression }: { readonly acks: 'all' | 1 | 0; readonly compression: string },
): AppendOptions | null {
  const { id, ifVersion, ifAbsent, ifEndOffset } = flags
  const conditions = [ifVersion, ifAbsent, ifEndOffset].filter((flag) => flag !== undefined)
  if (id === undefined && conditions.length === 0) return null
  if (conditions.length > 1)
    throw new UsageError('use only one of --if-version, --if-absent and --if-end-offset')
  if (acks !== 'all') throw new UsageError('an id or a condition needs --acks all')
  if (compression !== 'none')
    throw new UsageError('records with an id or a condition are sent uncompressed; leave out --compression')
  if (flags.delay !== undefined || flags.at !== undefined)
    throw new UsageError('a delayed record takes no id or condition; leave out --delay and --at')
  if (id !== undefined && (id === '' || Buffer.byteLength(id) > ID_MAX_BYTES))
    throw new UsageError(`--id: must have 1 to ${ID_MAX_BYTES} bytes, got ${Buffer.byteLength(id)}`)
  return { ...(id !== undefined && { id }), ...parseCondition(flags) }
}

function parseCondition({ ifVersion, ifAbsent, ifEndOffset }: AppendFlags): AppendOptions {
  if (ifEndOffset !== undefined)
    return {
      ifEndOffset: parseInteger(ifEndOffset, {
        option: '--if-end-offset',
        min: 0,
        max: Number.MAX_SAFE_INTEGER,
      }),
    }
  if (ifVersion === undefined) return ifAbsent === true ? { ifVersion: null } : {}
  try {
    parseVersion(ifVersion)
    return { ifVersion }
  } catch (error) {
    throw new UsageError(
      `--if-version: ${toVltavaError(error).message} For a key without a value, use --if-absent.`,
    )
  }
}
