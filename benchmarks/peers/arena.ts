// Starts servers and clients at their first use, and keeps them running and warm until the end.
import { fileURLToPath } from 'node:url'
import { type JavaTools, startJavaTools } from '../kafka/java-tools.js'
import { Link } from '../link.js'
import { ClientProcess } from './client-process.js'
import type { ClientRequest } from './clients/protocol.js'
import { clientSource, installPackages } from './downloads.js'
import {
  CONTENDERS,
  type ContenderName,
  JAVA_CLIENTS,
  type Pair,
  type Plan,
  SCENARIOS,
  type SystemName,
} from './plan.js'
import { type CommandLine, type Processes, versionOf } from './processes.js'
import { createCredentials } from './servers/credentials.js'
import { javaWithKafka, startKafka } from './servers/kafka.js'
import { startNats } from './servers/nats.js'
import { startPipeline } from './servers/pipeline.js'
import { startRedis } from './servers/redis.js'
import type { ServerOptions, Servers } from './servers/servers.js'
import { startVltava } from './servers/vltava.js'

const START: Readonly<Record<SystemName, (options: ServerOptions) => Promise<Servers>>> = {
  vltava: startVltava,
  'vltava-second-node': startVltava,
  kafka: startKafka,
  nats: startNats,
  redis: startRedis,
  pipeline: startPipeline,
}
/** These systems get one cluster with fsync and one without. */
const FSYNC_BY_SERVER: readonly SystemName[] = ['nats', 'redis']
const DOWNLOADED_CLIENTS: readonly ContenderName[] = ['kafkajs', 'platformatic', 'nats', 'redis']
/** As between the zones of one region. */
const PRODUCTION_ROUND_TRIP_MS = 2

interface Cluster {
  readonly servers: Servers
  readonly processes: Processes
  readonly loginFile: string | undefined
}

export interface Setup {
  readonly servers: Servers
  readonly client: ClientProcess
  /** Creates and removes topics. On Kafka the Java client does so for all. */
  readonly admin: ClientProcess
}

export interface Tools {
  readonly java: JavaTools
  readonly pids: readonly number[]
}

export class Arena {
  readonly versions = new Set<string>()
  /** The topic that all consumers of these servers read, and its number of records. */
  readonly filledTopics = new Map<Servers, Pick<ClientRequest, 'topic' | 'records'>>()
  readonly #mayDownload: boolean
  readonly #secondNode: Plan['secondNode']
  readonly #newGroup: () => Processes
  readonly #groups: Processes[] = []
  /** A failed start stays here, so it costs its time only once. */
  readonly #servers = new Map<string, Promise<Cluster>>()
  readonly #clients = new Map<string, ClientProcess>()
  #tools: Promise<Tools> | null = null

  constructor({ small, secondNode }: Plan, newGroup: () => Processes) {
    this.#newGroup = newGroup
    this.#mayDownload = !small
    this.#secondNode = secondNode
  }

  /** @throws Missing, or Error when a server does not start or has ended. */
  async setUp({ scenario, contender }: Pair, fsync: boolean): Promise<Setup> {
    const { system } = CONTENDERS[contender]
    const isProduction = SCENARIOS[scenario].verb === 'production'
    const key = `${system} ${FSYNC_BY_SERVER.includes(system) && fsync} ${isProduction}`
    if (!this.#servers.has(key)) this.#servers.set(key, this.#start(system, fsync, isProduction))
    const cluster = await this.#servers.get(key)!
    cluster.processes.check()
    const client = await this.#client(JAVA_CLIENTS.includes(contender) ? 'kafka' : contender, cluster)
    return { servers: cluster.servers, client, admin: await this.#client(system, cluster) }
  }

  /** Kafka's own tools, in one JVM for all systems. @throws Missing */
  tools(): Promise<Tools> {
    this.#tools ??= versionOf('java', '17').then(async () => {
      const processes = this.#group()
      return { java: await startJavaTools(processes, this.#mayDownload), pids: processes.pids }
    })
    return this.#tools
  }

  /** Ends all processes. The next use starts new ones. */
  end(): void {
    for (const processes of this.#groups.splice(0)) processes.end()
    for (const started of [this.#servers, this.#clients, this.filledTopics]) started.clear()
    this.#tools = null
  }

  async #start(system: SystemName, fsync: boolean, isProduction: boolean): Promise<Cluster> {
    const processes = this.#group()
    try {
      const options = isProduction ? productionOptions(processes) : {}
      const servers = await START[system]({
        ...options,
        processes,
        fsync,
        mayDownload: this.#mayDownload,
        execPath: this.#execPathOf(system),
      })
      if (servers.version !== undefined) this.versions.add(servers.version)
      return { servers, processes, loginFile: options.credentials?.loginFile }
    } catch (error) {
      processes.end()
      throw error
    }
  }

  async #client(name: ContenderName, { servers: { ports }, loginFile }: Cluster): Promise<ClientProcess> {
    const key = `${name} ${ports[0]}`
    const known = this.#clients.get(key)
    if (known?.isUsable) return known
    if (DOWNLOADED_CLIENTS.includes(name)) await installPackages(this.#mayDownload)
    const driver = name === 'vltava-second-node' ? 'vltava' : name
    const command: CommandLine =
      name === 'kafka'
        ? [...(await javaWithKafka(this.#mayDownload)), clientSource('kafka-client.java')]
        : [this.#execPathOf(name), fileURLToPath(new URL('clients/node-client.js', import.meta.url)), driver]
    const client = new ClientProcess(this.#group(), [
      ...command,
      ports.join(','),
      ...(loginFile === undefined ? [] : [loginFile]),
    ])
    this.#clients.set(key, client)
    return client
  }

  #execPathOf(name: ContenderName): string {
    return name === 'vltava-second-node' ? this.#secondNode!.path : process.execPath
  }

  #group(): Processes {
    const processes = this.#newGroup()
    this.#groups.push(processes)
    return processes
  }
}

function productionOptions(processes: Processes): Pick<ServerOptions, 'links' | 'credentials'> {
  const brokers = new Link(PRODUCTION_ROUND_TRIP_MS)
  processes.atEnd(() => brokers.close())
  return { links: { brokers }, credentials: createCredentials(processes.directory) }
}
