// Opens the input of `vltava produce`, and decompresses it if it is in gzip format.
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { addAbortSignal, pipeline, type Readable } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import { createGunzip } from 'node:zlib'
import { deferred } from '../../base/async/promises.ts'
import { VltavaError } from '../../model/errors.ts'
import { UsageError } from '../terminal/terminal.ts'
import { INPUT_FORMAT_ADVICE } from './record-options.ts'

/** So much of the input is read before its first record is sent. */
const START_BYTES = 1024 * 1024
/** The start of a pipe is whatever arrives within this time, because its writer may send a line an hour. */
const PIPE_START_MS = 200
const CHUNK_BYTES = 64 * 1024
const SIGNAL_WAIT_MS = 50
const LF = 0x0a

interface PeekedBytes {
  readonly start: Buffer
  /** Whether `start` is all of the input. */
  readonly isWhole: boolean
  /** All bytes, including `start`. */
  readonly chunks: AsyncIterable<Uint8Array>
}

export class InputBytes {
  readonly file: string | undefined
  /** The size of a regular file; null for a pipe or a device, which can be read only once. */
  readonly #sizeBytes: number | null
  readonly #stdin: Readable
  readonly #stop = new AbortController()
  #readBytes = 0
  #isVerifying = false

  private constructor(file: string | undefined, sizeBytes: number | null, stdin: Readable) {
    this.file = file
    this.#sizeBytes = sizeBytes
    this.#stdin = stdin
  }

  /** @throws UsageError if the file is missing or a directory */
  static async of(file: string | undefined, stdin: Readable): Promise<InputBytes> {
    if (file === undefined) return new InputBytes(file, null, stdin)
    const stats = await stat(file).catch((error: Error) => {
      const advice = /%[kv]|^json$/.test(file)
        ? `. Unlike in rpk, -f names a file, and ${INPUT_FORMAT_ADVICE}`
        : ''
      throw new UsageError(`--file: ${error.message}${advice}`)
    })
    if (stats.isDirectory()) throw new UsageError(`--file: ${file} is a directory`)
    return new InputBytes(file, stats.isFile() ? stats.size : null, stdin)
  }

  /** How much of the file has been read, to verify it or to send it; null if its size is unknown. */
  get progress(): { readonly fraction: number; readonly isVerifying: boolean } | null {
    return this.#sizeBytes
      ? { fraction: this.#readBytes / this.#sizeBytes, isVerifying: this.#isVerifying }
      : null
  }

  /** Makes a read in progress throw. A read from a pipe could block forever, and would keep the process alive. */
  close(): void {
    this.#stop.abort()
  }

  async *raw(): AsyncGenerator<Uint8Array> {
    const stream =
      this.file === undefined ? this.#stdin : createReadStream(this.file, { highWaterMark: CHUNK_BYTES })
    const { signal } = this.#stop
    let lastByte: number | undefined = LF
    this.#readBytes = 0
    try {
      for await (const chunk of addAbortSignal(signal, stream) as AsyncIterable<Uint8Array>) {
        this.#readBytes += chunk.length
        lastByte = chunk.at(-1)
        yield chunk
      }
      // Ctrl-C also ends the writer of a pipe, perhaps within a line, and Node reports the end of the pipe before the signal.
      if (this.#sizeBytes === null && lastByte !== LF) await delay(SIGNAL_WAIT_MS, undefined, { signal })
    } catch (cause) {
      if (signal.aborted) throw cause
      throw new UsageError(`${this.file ?? 'standard input'} cannot be read: ${(cause as Error).message}`, {
        cause,
      })
    }
    // Files of the kernel are shorter than their size says, so ask for the size again.
    if (this.#readBytes < (this.#sizeBytes ?? 0) && (await stat(this.file!)).size !== this.#sizeBytes)
      throw new VltavaError(
        'INVALID_RECORD',
        `${this.file} has become shorter while it was read. Get a complete copy of it.`,
      )
  }

  /** Reads the start of the input. A gzip file is decompressed twice, first only to verify it. A gzip pipe can be read only once. */
  async open({ decompresses }: { readonly decompresses: boolean }): Promise<PeekedBytes> {
    const waitMs = this.#sizeBytes === null ? PIPE_START_MS : null
    const raw = this.raw()
    const peeked = await peekStart(raw, waitMs)
    if (!decompresses || !isGzip(peeked.start)) return peeked
    if (this.#sizeBytes === null)
      return await peekStart(
        gunzip(peeked.chunks, 'The last records before this point may be damaged too.'),
        waitMs,
      )
    // The checksum is at the end, so damage would show only after its rubbish was stored.
    this.#isVerifying = true
    for await (const _ of gunzip(peeked.chunks, 'Get a complete copy of the file.'));
    this.#isVerifying = false
    return await peekStart(gunzip(this.raw(), 'The file has changed since it was verified.'), waitMs)
  }
}

function isGzip(start: Uint8Array): boolean {
  return start[0] === 0x1f && start[1] === 0x8b && start[2] === 8
}

async function* gunzip(input: AsyncIterable<Uint8Array>, advice: string): AsyncGenerator<Uint8Array> {
  const chunks = input[Symbol.asyncIterator]()
  // `unpaddedBytes` is the length of the input so far without its trailing zeros.
  let [inputBytes, unpaddedBytes] = [0, 0]
  // Leaving this generator does not end the input, whose rest is checked below.
  async function* counted(): AsyncGenerator<Uint8Array> {
    for (let next = await chunks.next(); next.done !== true; next = await chunks.next()) {
      const last = next.value.findLastIndex((byte) => byte !== 0)
      if (last >= 0) unpaddedBytes = inputBytes + last + 1
      inputBytes += next.value.length
      yield next.value
    }
  }
  const damaged = (problem: string): VltavaError =>
    new VltavaError('INVALID_RECORD', `The gzip data is damaged or cut short (${problem}). ${advice}`)
  const stream = pipeline(counted(), createGunzip({ chunkSize: CHUNK_BYTES }), () => {})
  try {
    yield* stream
  } catch (error) {
    throw (error as NodeJS.ErrnoException).code?.startsWith('Z_') === true
      ? damaged((error as Error).message)
      : error
  }
  // zlib ignores bytes after the compressed data. Zeros are padding, but anything else may be lines that a program has appended.
  for await (const _ of counted()) if (stream.bytesWritten < unpaddedBytes) break
  if (stream.bytesWritten < unpaddedBytes) throw damaged('other bytes follow it')
}

/**
 * Reads ahead about START_BYTES. The read that is pending at that point, `next`, is handed on to `chunks`, so no byte is lost.
 * @param waitMs how long to wait for more once the first bytes have come; null for no limit
 */
async function peekStart(input: AsyncGenerator<Uint8Array>, waitMs: number | null): Promise<PeekedBytes> {
  const parts: Uint8Array[] = []
  const timeout = deferred<null>()
  let timer: NodeJS.Timeout | undefined
  let [sizeBytes, isWhole] = [0, false]
  let next = input.next()
  try {
    while (sizeBytes < START_BYTES && !isWhole) {
      const result = await Promise.race([next, timeout.promise])
      if (result === null) break
      isWhole = result.done === true
      if (isWhole) break
      parts.push(result.value)
      sizeBytes += result.value.length
      if (waitMs !== null) timer ??= setTimeout(timeout.resolve, waitMs, null)
      next = input.next()
    }
  } finally {
    clearTimeout(timer)
  }
  // Nobody awaits this read if the start is refused.
  next.catch(() => {})
  const start = Buffer.concat(parts)
  async function* chunks(): AsyncGenerator<Uint8Array> {
    // The records of one chunk are in memory together, and V8 sizes its heap by the first ones.
    const size = isWhole ? START_BYTES : CHUNK_BYTES
    for (let at = 0; at < start.length; at += size) yield start.subarray(at, at + size)
    const { done, value } = await next
    if (done === true) return
    yield value
    yield* input
  }
  return { start, isWhole, chunks: chunks() }
}
