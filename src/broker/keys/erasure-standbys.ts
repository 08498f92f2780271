// Holds back the response to an erasure until the consistent point of each running standby is past it. A recovery on a standby goes back to
// that point (ADR 111), and would otherwise bring back the key's records, timers and jobs.
import { settledWithin } from '../../base/async/settled-within.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { wireError } from '../../formats/protocol/error-schema.ts'
import type { eraseKeys } from '../../formats/protocol/keys/erasure-apis.ts'
import { advanceStandbyPoint } from '../../formats/protocol/standby-cut.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import { isCommitted, unconfirmed } from './erasure-outcomes.ts'

/** The share of the remaining time for which a standby waits. The rest lets its obstacle reach the client. */
const STANDBY_WAIT_SHARE = 0.8
const FENCE_CHECK_INTERVAL_MS = 100

type Response = ResponseOf<typeof eraseKeys>
type Context = Pick<FeatureContext, 'environment' | 'newestImage' | 'peers'>

/** If the wait fails, the outcome of the committed erasures becomes `unknown`, so the client repeats them. */
export async function whenPointsHaveMarkers(
  context: Context,
  response: Response,
  deadlineMs: number,
): Promise<Response> {
  const running = (context.newestImage().standbys?.nodeIds ?? []).filter((id) => isRunning(context, id))
  if (running.length === 0 || !response.partitions.some(({ items }) => items.some(isCommitted)))
    return response
  const obstacles = await Promise.all(running.map((id) => findObstacle(context, id, deadlineMs)))
  const late = obstacles.findIndex((obstacle) => obstacle !== null)
  if (late < 0) return response
  const error = wireError(
    'REQUEST_TIMED_OUT',
    `The key is erased, but a recovery on standby ${running[late]} would bring it back, because its consistent point does not advance. Remove the cause or stop the standby, and erase again. ${obstacles[late]}`,
  )
  return { partitions: response.partitions.map((result) => unconfirmed(result, error)) }
}

async function findObstacle(context: Context, standbyId: NodeId, deadlineMs: number): Promise<string | null> {
  const asked = askToAdvance(context, standbyId, deadlineMs)
  // A standby behind a silent link never responds, and is waited for only until the controller has noticed that.
  while (isRunning(context, standbyId)) {
    const pause = settledWithin(context.environment.clock, [asked], FENCE_CHECK_INTERVAL_MS)
    const obstacle = await Promise.race([asked, pause])
    if (obstacle !== undefined) return obstacle
  }
  return null
}

function isRunning({ newestImage }: Context, standbyId: NodeId): boolean {
  return newestImage().brokers.get(standbyId)?.fenced === false
}

async function askToAdvance(
  { peers, environment }: Context,
  standbyId: NodeId,
  deadlineMs: number,
): Promise<string | null> {
  const timeoutMs = Math.max(1, Math.floor(deadlineMs - environment.clock.monotonicMs()))
  const request = { timeoutMs: Math.floor(timeoutMs * STANDBY_WAIT_SHARE) }
  try {
    return (await peers.toBroker(standbyId, advanceStandbyPoint, request, { timeoutMs })).body.obstacle
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    // Erasures go on during a rolling upgrade, in which a standby may lack this request.
    return error.code === 'UNSUPPORTED_VERSION' ? null : error.message
  }
}
