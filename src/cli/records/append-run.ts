// `vltava produce` with an id or a condition: reads the whole input, and stores all of it or nothing. The broker stores an id only once, so
// the command is safe to repeat. A condition demands an end offset of the partition, or a version of the key, which identifies the key's
// latest record.
import { isDeepStrictEqual } from 'node:util'
import { plural } from '../../base/display.ts'
import type { Client } from '../../client/client.ts'
import type { ProducerRecord } from '../../client/common/records.ts'
import { bytes } from '../../client/typed/codecs/codec.ts'
import type { AppendOptions } from '../../client/typed/keys/key-options.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { ID_HEADER } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { EXIT, printJson, printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import type { LineSelection } from './line-selection.ts'
import type { InputRecords } from './record-reader.ts'

/** What an empty record takes in a batch. */
const RECORD_MIN_BYTES = 7

interface AppendRun {
  readonly topic: string
  readonly options: AppendOptions
  readonly input: InputRecords
  readonly lines: LineSelection
  readonly isJson: boolean
}

/** What all records of an append have in common. */
interface SharedFields {
  readonly key: Uint8Array | null
  readonly partition: number | undefined
  readonly headers: Readonly<Record<string, Uint8Array>>
}

export async function runAppend(client: Client, run: AppendRun, terminal: Terminal): Promise<number> {
  const { options, isJson } = run
  const { key, values, ...shared } = await readWholeInput(run)
  // An interrupt ends the input early, and a part must not be stored under the id of the whole.
  if (terminal.interrupted.aborted) return EXIT.interrupted
  if (key === null && options.ifVersion !== undefined)
    throw new UsageError('--if-version and --if-absent need a key; use --key, --key-separator or --key-field')
  const topic = client.topic(run.topic, { key: bytes(), value: bytes(), tombstones: true })
  const result = await topic.append(key, values, { ...options, ...shared }).catch(toVltavaError)
  if (result instanceof VltavaError) {
    const { code, definite, message, currentVersion, endOffset } = result
    // Unless the error is `definite`, the records may have been stored.
    if (code !== 'CONDITION_FAILED' || !definite) throw result
    printToStderr(terminal, `${message} Nothing was stored.`)
    if (isJson) printJson(terminal, { records: 0, conditionFailed: true, currentVersion, endOffset })
    return EXIT.unmet
  }
  const { partition, firstOffset, offset, version, duplicate } = result
  const records = offset - firstOffset + 1
  const outcome = duplicate ? 'already stored with this id' : 'acknowledged'
  printToStderr(
    terminal,
    `${plural(records, 'record')} ${outcome}, at offset ${firstOffset} of partition ${partition}`,
  )
  if (isJson)
    printJson(terminal, { records, partition, firstOffset, offset, version, token: version, duplicate })
  else terminal.stdout.write(`${version}\n`)
  return EXIT.done
}

async function readWholeInput({
  input,
  lines,
  options,
}: AppendRun): Promise<SharedFields & { readonly values: readonly (Uint8Array | null)[] }> {
  const values: (Uint8Array | null)[] = []
  let first: SharedFields | undefined
  let totalBytes = 0
  for await (const records of input)
    for (const read of records) {
      const { line, record, problem } = read
      // Skip the lines that --lines leaves out. `requireAllFound` later throws if it names lines that the input lacks.
      if (lines.take(read) === null) continue
      if (record === null) throw inputError(line, problem ?? 'invalid record')
      const fields = sharedFieldsOf({ ...record, partition: options.partition ?? record.partition }, line)
      first ??= fields
      if (!isDeepStrictEqual(fields, first))
        throw inputError(
          line,
          'with an id or a condition, all records need the same key, headers and partition',
        )
      const value = toBytes(record.value)
      totalBytes += RECORD_MIN_BYTES + (value?.length ?? 0)
      if (totalBytes > BATCH_ABSOLUTE_MAX_BYTES)
        throw inputError(
          line,
          `with an id or a condition, the input is limited to ${BATCH_ABSOLUTE_MAX_BYTES} bytes`,
        )
      values.push(value)
    }
  lines.requireAllFound()
  if (first === undefined)
    throw new UsageError('an id or a condition needs at least one record, but the input is empty')
  return { ...first, values }
}

function sharedFieldsOf(
  { key = null, partition, headers = [] }: Omit<ProducerRecord, 'topic'>,
  line: number,
): SharedFields {
  const byName = new Map<string, Uint8Array>()
  for (const { key: name, value } of headers) {
    // A consumed record may carry the id of the append that stored it. Drop that, because this append writes its own id there.
    if (name === ID_HEADER) continue
    if (value === null || byName.has(name))
      throw inputError(
        line,
        `with an id or a condition, the header ${JSON.stringify(name)} needs exactly one value`,
      )
    byName.set(name, Buffer.from(value))
  }
  return { key: toBytes(key), partition, headers: Object.fromEntries(byName) }
}

export function toBytes(field: string | Uint8Array | null): Uint8Array | null {
  return field === null ? null : Buffer.from(field)
}

function inputError(line: number, problem: string): UsageError {
  return new UsageError(`nothing was sent: line ${line}: ${problem}`)
}
