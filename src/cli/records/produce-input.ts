// Reads the input of `vltava produce`, from its bytes to its records. Whatever is wrong with the start of the input, or anywhere in a small
// one, is refused before the first record is passed on.
import type { VltavaError } from '../../model/errors.ts'
import type { InputBytes } from './input-bytes.ts'
import { checkStart, type InputOptions, refusingWrongSeparator } from './input-checks.ts'
import { stripBom, withLfLineEnds } from './input-text.ts'
import { type InputForm, type InputRecord, type InputRecords, readRecords } from './record-reader.ts'

/** The start of JSON, in any encoding. */
const JSON_START = /^[\xef\xbb\xbf\xfe\xff\0\s]*[[{]/

/** @param source the records themselves if they are arguments of the command */
export function readInput(
  source: InputBytes | readonly string[],
  options: InputOptions,
  onNote: (note: string) => void,
): InputRecords {
  const records =
    'open' in source
      ? readBytes(source, options, onNote)
      : readRecords(
          source.map((text) => Buffer.from(text)),
          { ...options, form: options.form ?? (hasFields(options) ? 'objects' : 'text'), onNote },
        )
  return options.keySeparator === null ? records : refusingWrongSeparator(records, options)
}

async function* readBytes(
  source: InputBytes,
  options: InputOptions,
  onNote: (note: string) => void,
): InputRecords {
  const { file } = source
  try {
    if (options.form === 'whole')
      return yield* readRecords(source.raw(), { ...options, form: 'whole', onNote })
    const { start, isWhole, chunks } = await source.open({
      decompresses: options.form !== 'bytes' || /\.gz$/i.test(file ?? ''),
    })
    const form = options.form ?? formOfStart(start, options)
    // Piped lines are not decoded, because they may be binary.
    const isText = form !== 'bytes' && (form !== 'text' || options.form !== undefined || file !== undefined)
    checkStart(start, { ...options, form, isText, file })
    const truncations: VltavaError[] = []
    const decoded = !isText
      ? chunks
      : stripBom(chunks, {
          onBom: (bom) => {
            if (bom !== 'UTF-8') onNote(`The text is ${bom}; its records are stored as UTF-8.`)
          },
          onTruncated: (problem) => truncations.push(problem),
        })
    const records = readRecords(form === 'text' ? withLfLineEnds(decoded, options.delimiter) : decoded, {
      ...options,
      form,
      onNote,
    })
    yield* isWhole ? asOneBatch(records) : inLittleMemory(records)
    // If the input ended mid-character, throw only now, so that its last line has still been sent.
    for (const problem of truncations) throw problem
  } finally {
    source.close()
  }
}

function hasFields({ keyField, timestampField }: InputOptions): boolean {
  return (keyField ?? timestampField) !== undefined
}

function formOfStart(start: Buffer, options: InputOptions): InputForm {
  if (!hasFields(options)) return 'text'
  return JSON_START.test(start.toString('latin1', 0, 4096)) ? 'objects' : 'csv'
}

async function* asOneBatch(input: InputRecords): InputRecords {
  const batches: (readonly InputRecord[])[] = []
  for await (const records of input) batches.push(records)
  yield batches.flat()
}

async function* inLittleMemory(input: InputRecords): InputRecords {
  const limit = (await import('../../io/platform/node/node-heap.ts')).limitYoungGeneration()
  try {
    yield* input
  } finally {
    limit.cancel()
  }
}
