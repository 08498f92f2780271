import { randomBytes } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { LocalCluster } from '../../../dist/cli/local/local-cluster.js'
import { localTlsSettings } from '../../../dist/cli/local/local-tls.js'
import { fetchReadyz, freePorts } from '../../../dist/cli/local/ports.js'
import { chooseKafkaPorts } from '../../../dist/cli/local/up-options.js'
import { READY_MS } from '../processes.js'
import { linkedListeners } from './listeners.js'
import type { Links, ServerOptions, Servers } from './servers.js'

const CLI_SCRIPT = fileURLToPath(new URL('../../../bin/vltava.cjs', import.meta.url))
const SETTINGS = { 'group.initial.rebalance.delay.ms': '0' } as const

export async function startVltava(options: ServerOptions): Promise<Servers> {
  const { processes, execPath, links } = options
  if (links !== undefined) return startLinked(options, links)
  const ports = await freePorts(3)
  const cluster = LocalCluster.create({ dataDir: processes.directory, brokers: 3, ports })
  await chooseKafkaPorts(cluster, 0)
  for (const { id } of cluster.nodes) {
    cluster.start(id, SETTINGS, execPath)
    processes.atEnd(() => cluster.signal(id, 'SIGKILL'))
  }
  await cluster.whenReady(READY_MS)
  return {
    ports,
    kafkaPorts: cluster.nodes.map((node) => node.kafkaPort!),
    pids: cluster.nodes.map((node) => node.process!.pid),
  }
}

/** A local cluster cannot have named listeners, so this starts the brokers itself. */
async function startLinked(
  { processes, credentials, execPath = process.execPath }: ServerOptions,
  links: Links,
): Promise<Servers> {
  const ports = await freePorts(3)
  const { bound, advertised, brokerPorts, clientPorts } = await linkedListeners(ports, links)
  const secretFile = join(processes.directory, 'cluster.secret')
  writeFileSync(secretFile, randomBytes(32).toString('hex'), { mode: 0o600 })
  for (const i of ports.keys()) {
    const settings = {
      ...SETTINGS,
      'node.id': i + 1,
      'log.dir': join(processes.directory, `node-${i + 1}`),
      'cluster.secret.file': secretFile,
      'controller.quorum.voters': brokerPorts.map((port, j) => `${j + 1}@127.0.0.1:${port}`).join(','),
      listeners: bound[i],
      'advertised.listeners': advertised[i],
      ...(credentials && {
        ...localTlsSettings(processes.directory),
        login: 'required',
        'bootstrap.admin.user': credentials.login.user,
        'bootstrap.admin.password.file': credentials.passwordFile,
      }),
    }
    processes.start([
      execPath,
      CLI_SCRIPT,
      'serve',
      ...Object.entries(settings).flatMap((entry) => ['--set', entry.join('=')]),
    ])
  }
  const deadlineMs = performance.now() + READY_MS
  for (const port of ports)
    while (!(await isReady(port))) {
      processes.check()
      if (performance.now() > deadlineMs)
        throw new Error(`a broker was not ready within ${READY_MS / 1_000} s`)
      await delay(100)
    }
  return { ports: clientPorts, pids: processes.pids }
}

async function isReady(port: number): Promise<boolean> {
  const response = await fetchReadyz(port)
  return typeof response !== 'string' && response.ready
}
