import { ASYNC_DISPOSE } from '../base/async/dispose.ts'
import { Client } from '../client/client.ts'
import { type CreateClientOptions, resolveCreateClientOptions } from '../client/common/client-options.ts'
import { closedError, requireObject } from '../client/common/options.ts'
import { createNodeAsyncScope } from '../io/platform/node/node-async-scope.ts'
import { createNodeClientCpu } from '../io/platform/node/node-cpu.ts'
import { requireOptional } from '../io/platform/node/node-modules.ts'
import { isTracingSdkRegistered } from '../io/platform/web/open-telemetry-sdk.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeConfig } from './config.ts'
import type { Environment } from './node-environment.ts'
import type { NodeServer } from './node-server.ts'

/** The options of `createClient`, without `bootstrap` and `tls`: the client reaches its broker in memory. */
export type EmbeddedClientOptions = Omit<CreateClientOptions, 'bootstrap' | 'tls'>

/**
 * A broker in this process, started by `startBroker()`.
 * @example
 * ```ts
 * import { startBroker } from 'vltava/server'
 *
 * const broker = await startBroker({ dataDir: './data', port: 7101 })
 * console.log(`listening at ${broker.url}`)
 * process.once('SIGTERM', () => broker.stop())
 * ```
 */
export class EmbeddedBroker {
  /** The `bootstrap` address for clients in other processes, such as `ws://127.0.0.1:7101`. */
  readonly url: string
  /** The port that the broker listens on. */
  readonly port: number
  /** The `host:port` of the Kafka listener, as the list of brokers that Kafka clients take. Empty without such a listener. */
  readonly kafka: string[]
  readonly #server: NodeServer
  readonly #environment: Environment
  readonly #isSecured: boolean
  readonly #clients = new Set<Client>()
  #stopping: Promise<void> | null = null

  /** Internal; use `startBroker()`. */
  constructor(server: NodeServer, environment: Environment, config: NodeConfig) {
    this.url = server.url
    this.port = server.port
    this.kafka = server.kafka === null ? [] : [server.kafka]
    this.#server = server
    this.#environment = environment
    this.#isSecured = config.texts.login === 'required' || config.rules.isOn
  }

  /**
   * Creates a client of this broker; `stop` closes it. It connects in memory, so it needs no certificate. If the broker requires
   * authentication or enforces ACLs, the client has all permissions unless you pass `auth`. `log` defaults to the broker's.
   * @throws VltavaError INVALID_ARGUMENT for an invalid option; CLOSED after `stop`
   */
  client(options: EmbeddedClientOptions = {}): Client {
    if (this.#stopping !== null) throw closedError('broker')
    checkClientOptions(options)
    const { transport, operatorToken } = this.#server.inProcess
    const { clock, random, hashing } = this.#environment
    const { auth = this.#isSecured ? { token: operatorToken } : null } = options
    const { bootstrap, settings, log, tracing } = resolveCreateClientOptions(
      { ...options, auth, bootstrap: this.url },
      this.#environment.log,
    )
    const environment = { clock, random, hashing, log, transport, cpu: createNodeClientCpu() }
    const client = new Client(
      {
        bootstrap,
        settings,
        environment: { ...environment, transactionScope: createNodeAsyncScope() },
        requiresTls: false,
      },
      { setting: tracing, isSdkRegistered: isTracingSdkRegistered, loadPackage: requireOptional },
      (closed) => this.#clients.delete(closed),
    )
    this.#clients.add(client)
    return client
  }

  /**
   * Closes the clients from `client()`, so that their workers finish and commit and their records are sent. Then it stops the
   * broker and releases the ports and the data directory. Repeated calls wait for the first.
   * @throws VltavaError STORAGE_ERROR if the logs cannot be flushed
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop()
    return this.#stopping
  }

  /** Stops the broker at the end of an `await using` block. */
  [ASYNC_DISPOSE](): Promise<void> {
    return this.stop()
  }

  async #stop(): Promise<void> {
    try {
      await Client.closeAll([...this.#clients])
    } finally {
      await this.#server.stop()
    }
  }
}

function checkClientOptions(options: EmbeddedClientOptions): void {
  for (const name of ['bootstrap', 'tls']) {
    if (Reflect.get(requireObject(options, 'broker.client'), name) === undefined) continue
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `broker.client: there is no option "${name}", because this client reaches its broker in memory. Use createClient to connect over the network.`,
    )
  }
}
