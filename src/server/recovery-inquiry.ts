// Lets a starting node ask other nodes whether its cluster was restarted by a forced recovery without it (ADR 68). The question is an
// ordinary handshake between peers, which a node of a later recovery refuses. After a refusal, the starting node also asks whether it may
// rejoin as a standby, and is then told the new voters.
import type { RecoveryAnswer } from '../core/metadata/recovery/decide-rejoin.ts'
import { HistoryGate, type PeerHistory } from '../io/net/history-gate.ts'
import { openConnection } from '../io/net/open-connection.ts'
import { Router } from '../io/net/router.ts'
import { VltavaError } from '../model/errors.ts'
import type { IncarnationId } from '../model/ids.ts'
import type { NodeAddress } from '../model/recovery.ts'
import type { Environment } from './node-environment.ts'

export interface InquiryOptions {
  readonly environment: Environment
  /** This node's id, its cluster's id, and the last forced recovery that it belongs to. */
  readonly own: PeerHistory
  readonly incarnationId: IncarnationId
  readonly secret: Uint8Array
  readonly software: string
  /** A node that drops packets delays the start by this long. */
  readonly timeoutMs: number
}

/** Asks all nodes at once. Resolves to the answers of those that prove the cluster secret and belong to a later recovery. */
export async function askForRecoveries(
  options: InquiryOptions,
  nodes: readonly NodeAddress[],
): Promise<RecoveryAnswer[]> {
  const answers = await Promise.all(nodes.map((node) => ask(options, node)))
  return answers.filter((answer) => answer !== null)
}

async function ask(
  { environment, own, incarnationId, secret, software, timeoutMs }: InquiryOptions,
  { nodeId: expectedNodeId, url }: NodeAddress,
): Promise<RecoveryAnswer | null> {
  const { transport, clock, log, mac, random } = environment
  let answer: RecoveryAnswer | null = null
  const history = new HistoryGate({
    own: () => own,
    // An inquiry adopts no recovery. A node that has no history yet chooses one later, once it runs.
    adopt: () => Promise.resolve(),
    onSuperseded: async (refusal, askToRejoin) => {
      // The refusal counts even if the question about rejoining fails.
      answer = { ...refusal, voters: null }
      answer = { ...refusal, voters: await askToRejoin() }
    },
  })
  try {
    const { connection } = await openConnection({
      ...{ transport, clock, log, url, software, timeoutMs },
      router: new Router(log),
      clusterId: own.clusterId,
      asPeer: { nodeId: own.nodeId, incarnationId, expectedNodeId, secret, mac, random, history },
    })
    connection.close('NORMAL')
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    if (answer === null)
      log.info('recovery-not-ruled-out', { peerId: expectedNodeId, url, reason: error.message })
  }
  return answer
}
