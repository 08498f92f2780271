// `startBroker()` embeds a cluster of one node in an application's process. The node has both roles. Its controller starts first, and its
// broker only once the data directory is known not to belong to a larger cluster.
import { resolve } from 'node:path'
import type { Clock } from '../base/clock.ts'
import type { Log } from '../base/log.ts'
import { createLog, toLog } from '../base/logger-adapter.ts'
import { VERSION } from '../base/version.ts'
import { createDefaultLog } from '../client/common/environment.ts'
import { toMs } from '../client/common/unit-options.ts'
import type { ControllerNode } from '../controller/controller-node.ts'
import { ordinaryBrokers } from '../core/metadata/cluster-image.ts'
import { createNodeClock } from '../io/platform/node/node-clock.ts'
import { threadPoolSize } from '../io/platform/node/node-process.ts'
import { warnOnConsole } from '../io/platform/web/web-console.ts'
import { isInOtherPidNamespace, readLockOwner } from '../io/storage/directory/lock-owner.ts'
import { VltavaError } from '../model/errors.ts'
import type { NodeId } from '../model/ids.ts'
import { readClusterSecret } from './cluster-secret.ts'
import type { NodeConfig } from './config.ts'
import { EmbeddedBroker } from './embedded-broker.ts'
import { resolveBrokerOptions, type StartBrokerOptions } from './embedded-options.ts'
import { createIgnoredDirectory } from './ignored-directory.ts'
import { createNodeEnvironment, type Environment } from './node-environment.ts'
import { NodeServer } from './node-server.ts'

const READY_POLL_MS = 5

/**
 * Starts a cluster of one broker in this process, and resolves when it is ready. Call `stop()` when done, or declare it with
 * `await using`. A start that fails leaves no port open and the data directory unlocked.
 * @throws VltavaError INVALID_ARGUMENT for an invalid option, an unknown setting or a port in use; INVALID_CONFIG for an invalid
 * setting value or a data directory of a larger cluster; INVALID_REQUEST if the data directory is still in use after
 * `lockTimeout`; STORAGE_ERROR; REQUEST_TIMED_OUT after `readyTimeout`
 * @example
 * ```ts
 * import { text } from 'vltava/client'
 * import { startBroker } from 'vltava/server'
 *
 * await using broker = await startBroker({ dataDir: './data' })
 * const events = broker.client().topic('events', { value: text() })
 * await events.create({ ifNotExists: true })
 * await events.send('started')
 * ```
 */
export async function startBroker(options: StartBrokerOptions): Promise<EmbeddedBroker> {
  const { config, log, lockTimeout, readyTimeout } = resolveBrokerOptions(options)
  const environment = createNodeEnvironment(
    withRoutineFencing(log === undefined ? createDefaultLog(createNodeClock(), warnOnConsole) : toLog(log)),
  )
  const server = await startServer(environment, config, toMs(lockTimeout))
  try {
    await becomeReady(server, {
      clock: environment.clock,
      nodeId: config.integers['node.id'],
      timeoutMs: toMs(readyTimeout),
    })
  } catch (error) {
    await server.stop().catch((cause: unknown) => environment.log.warn('stop-failed', { error: cause }))
    throw error
  }
  return new EmbeddedBroker(server, environment, config)
}

/** Every restart fences the broker's previous run, whose connection is gone. That deserves no warning. */
function withRoutineFencing(log: Log): Log {
  return createLog((level, event, fields) => {
    const isRoutine = event === 'broker-fenced' && fields['evidence'] === 'link-closed'
    log[isRoutine ? 'info' : level](event, fields)
  })
}

async function startServer(
  environment: Environment,
  config: NodeConfig,
  lockTimeoutMs: number,
): Promise<NodeServer> {
  const path = resolve(config.texts['log.dir']!)
  try {
    createIgnoredDirectory(path)
  } catch {
    // The start reports a directory that cannot be written, with its remedy.
  }
  try {
    return await NodeServer.start({
      environment,
      config,
      secret: readClusterSecret(config, environment.log),
      software: `vltava/${VERSION}`,
      threadPoolSize: threadPoolSize(),
      lockTimeoutMs,
      defersBrokerRole: true,
    })
  } catch (cause) {
    const isInUse = cause instanceof VltavaError && cause.message.includes(`${path} is in use`)
    const owner = isInUse ? await readLockOwner(environment, path) : null
    const { pid, startTime } = environment.process.identity
    // If this very process holds the directory's lock, replace the error by one that says so.
    if (owner?.pid !== pid || owner.startTime !== startTime || isInOtherPidNamespace(environment, owner))
      throw cause
    throw new VltavaError(
      'INVALID_REQUEST',
      `The data directory ${path} is in use by another broker in this process. Await its stop() first. If a hot reload runs this code again, keep the promise of startBroker() on globalThis.`,
      { cause },
    )
  }
}

/** The controller starts alone, so that a broker never registers in the metadata of a cluster that is then refused. */
async function becomeReady(
  server: NodeServer,
  {
    clock,
    nodeId,
    timeoutMs,
  }: { readonly clock: Clock; readonly nodeId: NodeId; readonly timeoutMs: number },
): Promise<void> {
  const { path } = server.directory
  const controller = server.controller!
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const waitUntil = async (isDone: () => boolean): Promise<void> => {
    while (!isDone()) {
      if (clock.monotonicMs() >= deadlineMs) {
        throw new VltavaError(
          'REQUEST_TIMED_OUT',
          `The broker in ${path} was not ready within ${timeoutMs} ms. Pass log: console to see its progress, or raise readyTimeout.`,
        )
      }
      await new Promise<void>((wake) => clock.setTimer(READY_POLL_MS, wake))
    }
  }
  await waitUntil(() => controller.isActive || whyNotAlone(controller, nodeId) !== null)
  const reason = whyNotAlone(controller, nodeId)
  if (reason !== null) {
    throw new VltavaError(
      'INVALID_CONFIG',
      `The data directory ${path} ${reason}, but startBroker runs a cluster of one. Start this node with its peers, through vltava serve or NodeServer, or choose another dataDir.`,
    )
  }
  // The controller refuses a registration until it has fenced the previous run.
  await waitUntil(() => controller.image.brokers.get(nodeId)?.fenced !== false)
  server.inProcess.startBrokerRole()
  await waitUntil(() => server.isReady)
}

/** Says why this node could never become ready alone, or would serve only a part of its cluster's data; null if nothing shows that. */
function whyNotAlone(
  { voter, image, isActive, lacksMetadata }: ControllerNode,
  nodeId: NodeId,
): string | null {
  if (lacksMetadata) return 'needs the controllers of its cluster, because it has no metadata of its own'
  // Until the controller is active, its metadata may still list brokers that were unregistered later.
  const brokers = isActive ? ordinaryBrokers(image).map(({ brokerId }) => brokerId) : []
  const others = new Set([...(voter?.driver.voterSet.ids ?? []), ...brokers])
  others.delete(nodeId)
  return others.size === 0 ? null : `belongs to a cluster with other nodes (${[...others].join(', ')})`
}
