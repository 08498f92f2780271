// `vltava gateway` runs the HTTP server for records, keys and streams. This file turns the flags into its options, and stops it on a
// signal.
//
// Two limits protect the gateway. Live readers are the requests that wait for new records: long polls and event streams. Tokens are the
// distinct credentials of the callers, for each of which the gateway keeps a client with its own connections to the brokers.
import { type Command, Option } from 'commander'
import type { Log } from '../base/log.ts'
import { LIVE_READERS_DEFAULT } from '../http/common/budgets.ts'
import { isOrigin } from '../http/common/origins.ts'
import { isStorableHeader, UNSTORABLE_HEADERS } from '../http/record-routes.ts'
import { LONG_POLL_DEFAULT_MS } from '../http/router.ts'
import { type HostPort, hostInUrl, isLoopbackHost, withoutBrackets } from '../io/net/server-address.ts'
import { createNodeClock } from '../io/platform/node/node-clock.ts'
import { tuneGatewayHeap } from '../io/platform/node/node-heap.ts'
import { createNodeProcess } from '../io/platform/node/node-process.ts'
import { checkTopicName } from '../model/topic-name.ts'
import { Gateway, type GatewayOptions } from '../server/gateway/gateway.ts'
import { createLogger } from '../server/logger.ts'
import { NodeTls } from '../server/security/node-tls.ts'
import { listenForStop } from './launch/broker-identity.ts'
import { type CommonOptions, resolveConnection, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples, gatewayGreeting } from './terminal/help.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import { expandHome } from './terminal/secret-file.ts'
import { type Terminal, UsageError } from './terminal/terminal.ts'
import { parseChoice, parseDuration, parseOptionalInteger } from './terminal/text-options.ts'

const TOKENS_DEFAULT = 2_000

/**
 * The memory that the default limits require for each live reader and each token. A live reader really takes about half of its amount, and
 * a token with TLS connections a fifth. The rest is left for the gateway's memory budgets and for Node itself.
 */
const MEMORY_BYTES_PER = { liveReader: 40 * 1024, token: 2 * 1024 * 1024 } as const

/** The connections that are allowed beyond those of the live readers. They serve writes and catch-up reads, or are idle. */
const OTHER_CONNECTIONS_MAX = 2_048

interface GatewayFlags extends CommonOptions {
  readonly listen: string
  readonly topic?: readonly string[]
  readonly streams?: readonly string[]
  readonly allowOrigin?: readonly string[]
  readonly allowHost?: readonly string[]
  readonly storeHeader?: readonly string[]
  readonly idHeader?: string
  readonly longPoll: string
  readonly maxLiveReaders?: string
  readonly maxTokens?: string
  readonly httpsCert?: string
  readonly httpsKey?: string
  readonly allowPlaintext?: boolean
  readonly metricsListen?: string
  readonly logLevel: string
  /** Set only by a local cluster, as for `vltava serve`. */
  readonly launchId?: string
  readonly dataDir?: string
}

export function addGatewayCommand(command: Command, run: RunAction): void {
  const repeated = (flags: string, help: string): Option =>
    new Option(flags, `${help}; may be repeated`).argParser(collectRepeatedOption)
  withConnectionOptions(command)
    .option('--listen <host:port>', 'the address to listen on; port 0 picks a free port', '127.0.0.1:7180')
    .addOption(repeated('--topic <name>', 'serve the records and keys of only this topic, instead of all'))
    .addOption(repeated('--streams <topic>', 'serve Durable Streams in this topic, which needs a key index'))
    .addOption(repeated('--allow-origin <origin>', 'let the pages of this origin call the gateway'))
    .addOption(
      repeated(
        '--allow-host <name>',
        "accept requests without a token for this host name, such as a proxy's",
      ),
    )
    .addOption(repeated('--store-header <name>', 'store this request header with each written record'))
    .option('--id-header <name>', 'treat this request header as Idempotency-Key, such as X-GitHub-Delivery')
    .option(
      '--long-poll <duration>',
      'how long a long poll waits for data',
      `${LONG_POLL_DEFAULT_MS / 1_000}s`,
    )
    .option(
      '--max-live-readers <count>',
      `the most long polls and event streams (default: ${LIVE_READERS_DEFAULT}, or fewer with little memory)`,
    )
    .option(
      '--max-tokens <count>',
      `the most tokens in use at once (default: ${TOKENS_DEFAULT}, or fewer with little memory)`,
    )
    .option(
      '--https-cert <file>',
      'serve HTTPS with the certificate in this PEM file, and reload it when it changes',
    )
    .option('--https-key <file>', 'a PEM file with the private key of --https-cert')
    .option('--allow-plaintext', 'allow HTTP without TLS beyond loopback, as behind a proxy that ends TLS')
    .option(
      '--metrics-listen <host:port>',
      'serve /metrics at this address, without TLS or a login (default: off)',
    )
    .option('--log-level <level>', 'the lowest level to log: debug, info, warn, error or silent', 'info')
    .addOption(new Option('--launch-id <id>').hideHelp())
    .addOption(new Option('--data-dir <directory>').hideHelp())
    .addHelpText(
      'after',
      '\nEach request acts with its own token or password, or anonymously. The login of this command only erases expired streams.',
    )
    .addHelpText(
      'after',
      examples(
        'vltava gateway',
        'vltava gateway --streams chats --allow-origin http://localhost:5173',
        'vltava gateway --listen 0.0.0.0:7180 --https-cert gateway.pem --https-key gateway.key',
      ),
    )
    .action(run(serveGateway))
}

async function serveGateway(flags: GatewayFlags, terminal: Terminal): Promise<void> {
  const whenStopping = listenForStop(flags, terminal.interrupted)
  const log = createLogger(
    parseChoice(flags.logLevel, ['debug', 'info', 'warn', 'error', 'silent'], '--log-level'),
  )
  const options = parseFlags(flags)
  const tls = await openTls(flags, options.address, log)
  const connection = await resolveConnection(flags, terminal)
  terminal.requireGracefulStop((signal) =>
    log.info('signal-ignored', { signal, stopping: terminal.interrupted.aborted }),
  )
  const gateway = await Gateway.start({ ...options, connection, tls, log })
  const heapTuning = tuneGatewayHeap(createNodeProcess().memoryMaxBytes)
  const { url, metricsUrl } = gateway
  log.info('serving', { url, metricsUrl, bootstrap: connection.bootstrap, limits: options.limits })
  // Under a local cluster, stdout is the log file.
  if (flags.launchId === undefined) terminal.stdout.write(gatewayGreeting(url, flags.topic?.[0]))
  await whenStopping()
  log.info('stopping')
  await gateway.stop()
  heapTuning.cancel()
  log.info('stopped')
}

function parseFlags(flags: GatewayFlags): Omit<GatewayOptions, 'connection' | 'tls' | 'log'> {
  const {
    topic,
    streams = [],
    allowOrigin = [],
    allowHost = [],
    storeHeader,
    idHeader,
    metricsListen,
  } = flags
  const names = [...(topic ?? []), ...streams].map((name) => checkTopicName(name))
  const twice = names.find((name, index) => names.indexOf(name) !== index)
  if (twice !== undefined) throw new UsageError(`topic "${twice}" is given twice in --topic and --streams`)
  for (const origin of allowOrigin.filter((text) => !isOrigin(text)))
    throw new UsageError(
      `--allow-origin: must be an origin such as https://shop.example.com, in lower case and without a path or wildcard, got ${JSON.stringify(origin)}`,
    )
  for (const host of allowHost.filter((text) => !/^(?:[\w.-]+|\[[\da-f:]+\])$/i.test(text)))
    throw new UsageError(
      `--allow-host: must be a host name without a scheme or port, got ${JSON.stringify(host)}`,
    )
  for (const name of [...(storeHeader ?? []), idHeader])
    if (name !== undefined && !isStorableHeader(name))
      throw new UsageError(
        `--store-header and --id-header take a header name, except ${UNSTORABLE_HEADERS}; got ${JSON.stringify(name)}`,
      )
  return {
    storedHeaders: storeHeader,
    idHeader,
    address: parseAddress(flags.listen, '--listen'),
    metricsAddress: metricsListen === undefined ? null : parseAddress(metricsListen, '--metrics-listen'),
    topics: topic ?? 'all',
    streams,
    allowedOrigins: allowOrigin,
    allowedHosts: allowHost.map((host) => host.toLowerCase()),
    longPollMs: parseDuration(flags.longPoll, { option: '--long-poll', minMs: 100, maxMs: 300_000 }),
    limits: parseLimits(flags),
  }
}

function parseAddress(text: string, option: string): HostPort {
  const [, host = '', port] = /^(\[.+\]|[\w.-]+):(\d{1,5})$/.exec(text) ?? []
  if (hostInUrl(host) !== null && Number(port) <= 65_535)
    return { host: withoutBrackets(host).toLowerCase(), port: Number(port) }
  throw new UsageError(
    `${option}: must be host:port, such as 127.0.0.1:7180 or [::1]:7180, got ${JSON.stringify(text)}`,
  )
}

/**
 * The default limits follow from the memory and the file descriptors of the process. Live readers get half of the descriptors. Tokens get a
 * quarter, assuming that each token's client connects to four brokers.
 */
function parseLimits({ maxLiveReaders, maxTokens }: GatewayFlags): GatewayOptions['limits'] {
  const { memoryMaxBytes, descriptorsMax } = createNodeProcess()
  const least = (...counts: number[]): number => Math.floor(Math.min(...counts))
  const liveReaders =
    parseOptionalInteger(maxLiveReaders, { option: '--max-live-readers', min: 1, max: 1_000_000 }) ??
    least(LIVE_READERS_DEFAULT, memoryMaxBytes / MEMORY_BYTES_PER.liveReader, descriptorsMax / 2)
  const tokens =
    parseOptionalInteger(maxTokens, { option: '--max-tokens', min: 2, max: 100_000 }) ??
    least(TOKENS_DEFAULT, memoryMaxBytes / MEMORY_BYTES_PER.token, descriptorsMax / 16)
  return { liveReaders, tokens, connections: liveReaders + least(OTHER_CONNECTIONS_MAX, descriptorsMax / 8) }
}

/**
 * Loads the HTTPS certificate; null means plain HTTP. Beyond loopback, plain HTTP always needs --allow-plaintext, because any request may
 * carry a token (SEC-06). A broker, in contrast, needs no such flag while it has no authentication.
 */
async function openTls(flags: GatewayFlags, { host }: HostPort, log: Log): Promise<NodeTls | null> {
  const { httpsCert, httpsKey, allowPlaintext } = flags
  if (httpsCert !== undefined && httpsKey !== undefined) {
    const paths = { cert: expandHome(httpsCert), key: expandHome(httpsKey), ca: null }
    return await NodeTls.open({
      config: { paths, clientAuth: 'none', dialsPeersInPlaintext: false },
      names: { cert: '--https-cert', key: '--https-key', ca: '' },
      hasPeers: false,
      clock: createNodeClock(),
      log,
    })
  }
  if ((httpsCert ?? httpsKey) !== undefined)
    throw new UsageError('give --https-cert and --https-key together')
  if (isLoopbackHost(host)) return null
  const problem = `on ${host} without TLS, the network can read and change all tokens and records`
  if (allowPlaintext !== true)
    throw new UsageError(
      `--listen: ${problem}; give --https-cert and --https-key, or --allow-plaintext on a trusted network`,
    )
  log.warn('gateway-exposed', { reason: `While the gateway serves ${problem}.` })
  return null
}
