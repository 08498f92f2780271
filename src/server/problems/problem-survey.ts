// Handles survey-problems, the request with which `vltava cluster health` asks a node for the problems that it knows of. Clients may be
// unable to reach a node that is only a controller. So a broker also asks those controllers, and relays their findings in its own response.

import { AssertionError } from '../../base/assert.ts'
import { sharedWhileRunning } from '../../base/async/concurrency.ts'
import { settledWithin } from '../../base/async/waiting.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { type ControllerAddress, knownControllers } from '../../broker/cluster/controller-channel.ts'
import type { ConnectPeer } from '../../broker/common/broker-environment.ts'
import { isStandbyNode } from '../../core/metadata/cluster-image.ts'
import { fromReportedProblem, type ReportedProblem, surveyProblems } from '../../formats/protocol/surveys.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { type AuthorizingRouter, perRequest } from '../../security/acl/native-policy.ts'
import type { MetricsSource } from '../metrics/metric-definition.ts'
import { memoryUses } from '../metrics/node-metrics.ts'
import {
  measureDeadLetters,
  measureOffsetProblems,
  measureQueueProblems,
  UNMEASURED_OFFSETS,
  UNMEASURED_QUEUES,
} from './measured-problems.ts'
import {
  forecastProblems,
  memoryProblems,
  nodeProblems,
  taskProblems,
  vitalsProblems,
} from './node-problems.ts'
import { reportProblems, withOwnNode } from './problem-report.ts'

const CONTROLLER_TIMEOUT_MS = 1_000

interface ProblemSurveyOptions extends MetricsSource {
  readonly nodeId: NodeId
  readonly directory: LogDirectory
  readonly tlsProblems: () => readonly NodeFinding[]
  /** Reports a node that still serves the history from before a forced recovery of its cluster. */
  readonly historyProblems: () => readonly NodeFinding[]
  readonly voters: readonly Omit<ControllerAddress, 'isVoter'>[]
  readonly connectPeer: ConnectPeer
}

type Measurement = () => Promise<readonly NodeFinding[]>

export function addProblemSurvey(router: AuthorizingRouter, node: ProblemSurveyOptions): void {
  const { broker, controller, nodeId } = node
  const { monitor, clock } = (broker ?? controller!).tasks
  const role = broker === null ? 'controller' : 'broker'
  const measure = broker === null ? null : measurements(broker, node)
  router.handle(surveyProblems, perRequest(ACTIONS.describeCluster), async ({ body }, permissions) => {
    // Adds this node's id to the `subject` of the findings that are about the node itself.
    const own = (found: Iterable<NodeFinding>): NodeFinding[] =>
      Array.from(found, (one) => withOwnNode(one, nodeId))
    const visibleNameOf = (topicId: TopicId): string | null => {
      const name = broker?.image.topics.get(topicId)?.name
      return name !== undefined && permissions.mayDescribe(name) ? name : null
    }
    // A relayed request is meant for a controller, and gets none of the broker's findings. A broker that has not registered looks like a
    // controller, and must not pass the request on.
    const ofBroker =
      measure === null || body.isRelayed
        ? []
        : [
            ...(await measure(body.waitMs)),
            ...own(nodeProblems(broker!)),
            ...own(forecastProblems(nodeId, node.diskSampler?.forecast ?? null, visibleNameOf)),
          ]
    const ofTasks = taskProblems(monitor, {
      role,
      nodeId,
      nowMs: clock.monotonicMs(),
      isRelayed: body.isRelayed,
    })
    const findings = [...own(machineProblems(node)), ...ofBroker, ...own(ofTasks)]
    // `reportProblems` gives a few examples of each kind, and only counts the findings whose topics or groups the caller may not describe.
    // One with `mayNameAnything` is shown only to a caller that may describe the cluster's configs.
    return { body: { problems: reportProblems(findings, permissions) } }
  })
}

/**
 * The problems of the node itself and of its controller role. A broker may relay them to any client without knowing which topics they name.
 * Only `replicas-not-spread` names any, which `relayedFinding` accounts for.
 */
function* machineProblems(node: ProblemSurveyOptions): Iterable<NodeFinding> {
  const { nodeId, broker, directory, tlsProblems } = node
  yield* node.controller?.problems ?? []
  yield* node.historyProblems()
  // The vitals are the node's measurements of its own disk and event loop.
  if (node.vitals) yield* vitalsProblems(nodeId, node.vitals, broker?.image ?? null)
  yield* memoryProblems(nodeId, memoryUses(node), broker !== null && isStandbyNode(broker.image, nodeId))
  for (const finding of tlsProblems()) yield { ...finding, message: `Node ${nodeId}: ${finding.message}` }
  if (broker === null && directory.isDiskSpaceLow) {
    yield {
      code: 'disk-low',
      message: `Controller ${nodeId} is running out of disk space`,
      advice: 'Enlarge the disk, or free space outside the data directory.',
    }
  }
}

/**
 * Returns a function that starts the slow checks, and reports what they have found within `waitMs`, so that a silent node cannot hide the
 * other problems. A check that has not finished reports its `ifLate`.
 */
function measurements(
  broker: BrokerNode,
  node: ProblemSurveyOptions,
): (waitMs: number) => Promise<readonly NodeFinding[]> {
  const { clock, log, process } = broker.environment
  const parts: readonly { readonly run: Measurement; readonly ifLate: readonly NodeFinding[] }[] = [
    { run: sharedWhileRunning(() => measureQueueProblems(broker)), ifLate: [UNMEASURED_QUEUES] },
    { run: sharedWhileRunning(() => measureOffsetProblems(broker)), ifLate: [UNMEASURED_OFFSETS] },
    { run: sharedWhileRunning(() => measureDeadLetters(broker)), ifLate: [] },
    { run: sharedWhileRunning(() => queryControllers(broker, node)), ifLate: [] },
  ]
  return async (waitMs) => {
    const results = parts.map(({ ifLate }) => ifLate)
    const runs = parts.map(async ({ run }, i) => {
      try {
        results[i] = await run()
      } catch (error) {
        if (error instanceof AssertionError) process.fail('measuring problems failed', error)
        else log.error('problems-not-measured', { error })
      }
    })
    await settledWithin(clock, runs, waitMs)
    return results.flat()
  }
}

/**
 * Asks the voters that are no brokers for their problems. It ignores one that is silent, which the check of the quorum reports.
 */
async function queryControllers(
  broker: BrokerNode,
  { nodeId, voters, connectPeer }: ProblemSurveyOptions,
): Promise<readonly NodeFinding[]> {
  const { image } = broker
  const findings: NodeFinding[] = []
  const queries = knownControllers(voters, image)
    .filter((one) => one.isVoter && one.nodeId !== nodeId && !image.brokers.has(one.nodeId))
    .map(async (voter) => {
      const connection = await connectPeer(voter.nodeId, voter.url)
      const request = { waitMs: 0, isRelayed: true }
      const { body } = await connection.request(surveyProblems, request, { timeoutMs: CONTROLLER_TIMEOUT_MS })
      findings.push(...body.problems.map(relayedFinding))
    })
  await settledWithin(broker.environment.clock, queries, CONTROLLER_TIMEOUT_MS)
  return [...findings]
}

/**
 * A controller's response does not list the topics that its texts name, so the broker cannot check their ACLs one by one. It marks such a
 * finding as one that may name anything.
 */
function relayedFinding(problem: ReportedProblem): NodeFinding {
  const mayNameAnything = problem.code === 'replicas-not-spread'
  return { ...fromReportedProblem(problem), mayNameAnything, ...(mayNameAnything && { subject: undefined }) }
}
