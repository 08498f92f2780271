// Sends requests to a client. Each client is a process of its own, so it stays warm, has its own processor time and fails alone.
import type { ChildProcess } from 'node:child_process'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import type { ClientRequest, ClientResponse } from './clients/protocol.js'
import type { CommandLine, Processes } from './processes.js'

export class ClientProcess<
  Request extends { readonly verb: string } = ClientRequest,
  Response = ClientResponse,
> {
  readonly #processes: Processes
  readonly #child: ChildProcess
  readonly #responses: AsyncIterator<string>
  readonly #closed: Promise<unknown>

  constructor(processes: Processes, command: CommandLine) {
    this.#processes = processes
    this.#child = processes.start(command, { pipes: true })
    this.#responses = createInterface(this.#child.stdout!)[Symbol.asyncIterator]()
    this.#closed = new Promise((resolve) => this.#child.on('close', resolve))
  }

  get pid(): number {
    return this.#child.pid!
  }

  get isUsable(): boolean {
    return !this.#child.killed && this.#child.exitCode === null && this.#child.signalCode === null
  }

  /** @throws Error when the client ends or the time is up. The client is of no use afterwards. */
  async send(request: Request, timeoutMs: number): Promise<Response> {
    this.#child.stdin!.write(`${JSON.stringify(request)}\n`)
    const line = await Promise.race([this.#responses.next(), delay(timeoutMs, null, { ref: false })])
    if (line === null) {
      this.#processes.end()
      throw new Error(`the client did not respond to "${request.verb}" within ${timeoutMs / 1_000} s`)
    }
    if (line.done === true) {
      await this.#closed
      this.#processes.check()
    }
    return JSON.parse(line.value)
  }
}
