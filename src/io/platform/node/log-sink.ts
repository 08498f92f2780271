// Writes log lines to a file descriptor that may be full, slow or closed, without ever blocking or crashing the node. Writes are
// synchronous and ordered, so the last lines before a crash are kept. Unwritten lines are buffered up to a limit; further lines
// are dropped until the buffer drains, and then one line reports how many were lost.
import { closeSync, constants, openSync, writeSync } from 'node:fs'
import { isatty } from 'node:tty'

/** The limit for unwritten log lines: a few thousand lines, enough to show how a problem began. */
const PENDING_MAX_BYTES = 1024 * 1024
/** The retry delay after EAGAIN or EBUSY. It is short, because even a slow reader drains a 64 KiB pipe quickly. */
const WOULD_BLOCK_RETRY_MS = 50
/** The retry delay after any other write error, such as a full disk or a closed terminal. */
const WRITE_ERROR_RETRY_MS = 1_000
const EXIT_FLUSH_MS = 500
const EXIT_POLL_MS = 5

export class LogSink {
  readonly #fd: number
  /** The result must end with a newline. */
  readonly #formatDroppedLinesNotice: (count: number) => string
  /** Like `fs.writeSync`: returns the bytes written, or throws. */
  readonly #write: (fd: number, bytes: Uint8Array) => number
  readonly #pendingLines: Uint8Array[] = []
  #pendingBytes = 0
  #droppedLines = 0
  #retryTimer: NodeJS.Timeout | null = null
  readonly #onExit = (): void => this.#flushAtExit()

  constructor(
    fd: number,
    formatDroppedLinesNotice: (count: number) => string,
    write: (fd: number, bytes: Uint8Array) => number = writeSync,
  ) {
    this.#fd = fd
    this.#formatDroppedLinesNotice = formatDroppedLinesNotice
    this.#write = write
  }

  write(line: string): void {
    const bytes = Buffer.from(line)
    // An empty buffer accepts a line of any length.
    const isFull = this.#pendingLines.length > 0 && this.#pendingBytes + bytes.length > PENDING_MAX_BYTES
    if (isFull || this.#droppedLines > 0) {
      this.#droppedLines++
      return
    }
    this.#add(bytes)
    if (this.#retryTimer === null) this.#flush()
  }

  #add(bytes: Uint8Array): void {
    this.#pendingLines.push(bytes)
    this.#pendingBytes += bytes.length
  }

  #flush(): void {
    const error = this.#writePending()
    if (error === null) {
      process.off('exit', this.#onExit)
      return
    }
    // Register at most one exit listener per sink: a process may have many sinks.
    if (!process.listeners('exit').includes(this.#onExit)) process.on('exit', this.#onExit)
    const delayMs = wouldBlock(error) ? WOULD_BLOCK_RETRY_MS : WRITE_ERROR_RETRY_MS
    this.#retryTimer = setTimeout(() => {
      this.#retryTimer = null
      this.#flush()
    }, delayMs).unref()
  }

  /** Returns the write error, or null if all lines were written. */
  #writePending(): unknown {
    try {
      while (this.#pendingLines.length > 0 || this.#droppedLines > 0) {
        if (this.#pendingLines.length === 0) {
          this.#add(Buffer.from(this.#formatDroppedLinesNotice(this.#droppedLines)))
          this.#droppedLines = 0
        }
        const line = this.#pendingLines[0]!
        const written = this.#write(this.#fd, line)
        this.#pendingBytes -= written
        // Keep the rest of a partly written line at the head of the queue, so that lines do not interleave.
        if (written < line.length) this.#pendingLines[0] = line.subarray(written)
        else this.#pendingLines.shift()
      }
      return null
    } catch (error) {
      return error
    }
  }

  #flushAtExit(): void {
    const endMs = performance.now() + EXIT_FLUSH_MS
    const pause = new Int32Array(new SharedArrayBuffer(4))
    while (wouldBlock(this.#writePending()) && performance.now() < endMs)
      Atomics.wait(pause, 0, 0, EXIT_POLL_MS)
  }
}

function wouldBlock(error: unknown): boolean {
  const code = (error as NodeJS.ErrnoException | null)?.code
  return code === 'EAGAIN' || code === 'EBUSY'
}

/** Returns a non-blocking stderr, so that an unread pipe or a paused terminal cannot block the event loop. */
export function openStderr(): number {
  // Node sets pipes and sockets to non-blocking when the stream is first used, but terminals to blocking.
  const { fd } = process.stderr
  if (!isatty(fd)) return fd
  try {
    // Reopen the terminal, so that O_NONBLOCK does not affect other processes that share it (on Linux).
    const own = openSync('/dev/stderr', constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY)
    if (isatty(own)) return own
    closeSync(own)
  } catch {
    // Fall back to the blocking descriptor: there is no /dev, or the terminal belongs to another user.
  }
  return fd
}
