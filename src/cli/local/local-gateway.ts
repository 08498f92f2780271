// Starts the HTTP gateway of a local cluster, for `vltava cluster up --gateway`. The cluster remembers it, so later runs of `cluster up`
// start it too. It serves plain HTTP on loopback, even if the brokers use TLS.
import { createClient } from '../../client/node.ts'
import { clusterSecretAuth } from '../terminal/login-options.ts'
import { type Terminal, UsageError } from '../terminal/terminal.ts'
import { parseOptionalInteger } from '../terminal/text-options.ts'
import { localCaFileOf } from '../terminal/tls-options.ts'
import { LocalCluster } from './local-cluster.ts'
import { secretFilePath } from './local-lock.ts'
import { localClientTls } from './local-tls.ts'
import { expectFreePorts } from './port-probe.ts'

export const STREAMS_TOPIC = 'streams'

const DEFAULT_PORT = 7180

export interface GatewayChoice {
  readonly dataDir: string
  readonly gateway?: boolean
  readonly gatewayPort?: string
}

/** The free port on which `cluster up` must start the gateway; null if no gateway is wanted, or if it runs already. */
export async function portForGateway({
  dataDir,
  gateway,
  gatewayPort,
}: GatewayChoice): Promise<number | null> {
  const given = parseOptionalInteger(gatewayPort, { option: '--gateway-port', min: 1, max: 65_535 })
  if (gateway === false && given !== null)
    throw new UsageError('give --gateway-port or --no-gateway, not both')
  const cluster = LocalCluster.exists(dataDir) ? await LocalCluster.open(dataDir) : null
  const known = cluster?.gateway ?? null
  if (!(gateway ?? (given !== null || known !== null))) return null
  const port = given ?? known?.port ?? DEFAULT_PORT
  if (known !== null && cluster!.isRunning(known)) {
    if (port === known.port) return null
    throw new UsageError(`--gateway-port: the gateway runs on port ${known.port}; stop the cluster first`)
  }
  await expectFreePorts([port], '--gateway-port')
  return port
}

/** Creates the topic for streams if it is missing, and spawns the gateway. The brokers must be ready. */
export async function startGateway(cluster: LocalCluster, port: number, { env }: Terminal): Promise<void> {
  const { dataDir, bootstrap, hasTls } = cluster
  const secretFile = secretFilePath(dataDir)
  const tls = await localClientTls(dataDir)
  const auth = await clusterSecretAuth(secretFile, 'the cluster secret')
  const client = createClient({ bootstrap, tls, auth, log: null })
  try {
    await client.admin.createTopic({ name: STREAMS_TOPIC, keyIndex: true, ifNotExists: true })
  } finally {
    await client.close()
  }
  const args = ['--streams', STREAMS_TOPIC, '--bootstrap', bootstrap, '--cluster-secret-file', secretFile]
  if (hasTls) args.push('--ca', localCaFileOf(dataDir))
  // The variables of the user's shell may name the CA, certificate or profile of another cluster.
  const ownEnv = Object.fromEntries(Object.entries(env).filter(([name]) => !name.startsWith('VLTAVA_')))
  cluster.startGateway(port, args, ownEnv)
}
