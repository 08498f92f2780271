// Computes the Content-MD5 header of an upload to S3. MD5 costs more CPU time than the rest of an upload, so a large body is hashed on a
// worker thread instead of the event loop (OBJ-27).
import { createHash } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Worker } from 'node:worker_threads'
import { type Deferred, deferred } from '../../../base/async/promises.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import type { BodyChecksum } from '../store/object-store.ts'

/** Hashing this much blocks the event loop for about half a millisecond. */
const BYTES_PER_TURN = 256 * 1024
/** The thread takes about 15 MB, which the memory budgets of a smaller container do not leave. */
const THREAD_MEMORY_MIN_BYTES = 500_000_000
/** The thread ends after this time without a checksum, to return its memory. */
export const THREAD_IDLE_MS = 60_000

export class Md5Checksums {
  readonly #clock: Clock
  readonly #startThread: () => Md5Thread | null
  #thread: Md5Thread | null = null
  #idleTimer: Timer | null = null
  #unfinishedCount = 0
  #isClosed = false

  constructor(clock: Clock, startThread: () => Md5Thread | null) {
    this.#clock = clock
    this.#startThread = startThread
  }

  /**
   * Starts one checksum. It runs on the event loop after `close`, or if no thread can be started. That also applies after the thread has
   * failed, until the idle timer has discarded that thread.
   */
  start(): BodyChecksum {
    if (!this.#isClosed) this.#thread ??= this.#startThread()
    if (this.#thread === null || this.#thread.hasStopped) return md5OnEventLoop()
    this.#idleTimer?.cancel()
    this.#unfinishedCount++
    const checksum = this.#thread.start()
    return { ...checksum, finish: () => checksum.finish().finally(() => this.#onFinished()) }
  }

  close(): void {
    this.#isClosed = true
    this.#idleTimer?.cancel()
    this.#stopThread()
  }

  #onFinished(): void {
    this.#unfinishedCount--
    if (this.#unfinishedCount === 0 && !this.#isClosed)
      this.#idleTimer = this.#clock.setTimer(THREAD_IDLE_MS, () => this.#stopThread())
  }

  #stopThread(): void {
    this.#thread?.stop()
    this.#thread = null
  }
}

export function tryStartThread(memoryMaxBytes = Number.POSITIVE_INFINITY): Md5Thread | null {
  if (memoryMaxBytes < THREAD_MEMORY_MIN_BYTES) return null
  try {
    return new Md5Thread()
  } catch {
    // Node's permission model or a limit on threads forbids it.
    return null
  }
}

export function md5OnEventLoop(): BodyChecksum {
  const hash = createHash('md5')
  let turnBytes = 0
  return {
    async update(bytes) {
      for (let at = 0; at < bytes.length; at += BYTES_PER_TURN) {
        const slice = bytes.subarray(at, at + BYTES_PER_TURN)
        hash.update(slice)
        turnBytes += slice.length
        if (turnBytes < BYTES_PER_TURN) continue
        turnBytes = 0
        await nextTurn()
      }
    },
    finish: () => Promise.resolve(hash.digest('base64')),
  }
}

const SLOT_BYTES = 256 * 1024
const SLOTS = 4

/**
 * The thread's code, which responds to messages in order. It is a string, because the sources, the built library and the built commands
 * would otherwise each need a worker file of their own.
 */
const PROGRAM = `
const { createHash } = process.getBuiltinModule('node:crypto')
const { parentPort, workerData } = process.getBuiltinModule('node:worker_threads')
const hashes = new Map()
parentPort.on('message', ({ id, position, length, isLast }) => {
  const hash = (hashes.get(id) ?? createHash('md5')).update(new Uint8Array(workerData, position, length))
  if (isLast) hashes.delete(id)
  else hashes.set(id, hash)
  parentPort.postMessage(isLast ? hash.digest('base64') : null)
})`

/**
 * Computes MD5 on a worker thread, because Node has no asynchronous MD5. The bytes travel through one shared buffer: copies would
 * pile up as garbage in the thread, and after any transfer V8 checks every typed array of the process for detachment.
 */
export class Md5Thread {
  readonly #worker: Worker
  readonly #slots = Buffer.from(new SharedArrayBuffer(SLOTS * SLOT_BYTES))
  /** The responses that the thread still has to send, oldest first. Each occupies one slot of the shared buffer. */
  readonly #responses: Deferred<string | null>[] = []
  #nextSlot = 0
  #nextId = 0
  hasStopped = false

  /** @throws Error if the process may not start threads. */
  constructor() {
    const threads = process.getBuiltinModule('node:worker_threads')
    // The thread must not load what the application preloads through its flags or NODE_OPTIONS.
    this.#worker = new threads.Worker(PROGRAM, {
      eval: true,
      execArgv: [],
      env: {},
      workerData: this.#slots.buffer,
    })
    this.#worker.on('message', (digest: string | null) => {
      this.#responses.shift()?.resolve(digest)
      // A test cluster's killed node never closes its store, and must not keep the process alive.
      if (this.#responses.length === 0) this.#worker.unref()
    })
    this.#worker.on('error', () => this.stop())
    this.#worker.on('exit', () => this.stop())
  }

  start(): BodyChecksum {
    const id = this.#nextId++
    return {
      update: async (bytes): Promise<void> => {
        for (let at = 0; at < bytes.length; at += SLOT_BYTES)
          await this.#send(id, bytes.subarray(at, at + SLOT_BYTES), false)
      },
      finish: async () => (await this.#send(id, new Uint8Array(0), true))?.promise ?? null,
    }
  }

  /** Unfinished checksums result in null. */
  stop(): void {
    if (this.hasStopped) return
    this.hasStopped = true
    for (const response of this.#responses.splice(0)) response.resolve(null)
    this.#worker.terminate().catch(() => {})
  }

  /** Resolves once the bytes are copied, so that the caller reads on while the thread hashes. */
  async #send(id: number, bytes: Uint8Array, isLast: boolean): Promise<Deferred<string | null> | null> {
    while (this.#responses.length === SLOTS) await this.#responses[0]!.promise
    if (this.hasStopped) return null
    const position = this.#nextSlot * SLOT_BYTES
    this.#nextSlot = (this.#nextSlot + 1) % SLOTS
    // `set` copies into shared memory byte by byte if the source is not aligned; `fill` does not.
    if (bytes.length > 0) this.#slots.fill(bytes, position, position + bytes.length)
    const response = deferred<string | null>()
    this.#responses.push(response)
    this.#worker.ref()
    this.#worker.postMessage({ id, position, length: bytes.length, isLast })
    return response
  }
}
