// Turns what a health check saw into problems and a verdict. No I/O.

import type { VltavaError } from '../../../model/errors.ts'
import { compareSeverities, type Finding, severityOf } from '../../../model/problems.ts'
import { brokerProblems, versionProblems } from './assess-brokers.ts'
import { groupProblems } from './assess-groups.ts'
import { partitionProblems } from './assess-partitions.ts'
import { quorumProblems } from './assess-quorum.ts'
import { reportedProblems } from './assess-reports.ts'
import { standbyProblems } from './assess-standbys.ts'
import { brokerHealth } from './broker-state.ts'
import { INCOMPATIBLE_VERSION_ADVICE, sumField } from './conditions.ts'
import type { ClusterHealth, ClusterHealthStatus, ClusterNotice, ClusterProblem } from './health-report.ts'
import type { Observation, ObservedCluster } from './observation.ts'

/** Problems of the same severity are listed in this order. */
const AREAS: readonly ((cluster: ObservedCluster) => Iterable<Finding>)[] = [
  quorumProblems,
  brokerProblems,
  partitionProblems,
  versionProblems,
  standbyProblems,
  groupProblems,
  reportedProblems,
]

/** @param isStrict whether warnings make the cluster degraded */
export function assessHealth(observation: Observation, isStrict: boolean): ClusterHealth {
  const findings =
    'error' in observation
      ? [contactProblem(observation.error)]
      : AREAS.flatMap((area) => [...area(observation)])
  const all = listProblems(findings)
  const problems = all.filter((one): one is ClusterProblem => one.severity !== 'notice')
  const notices = all.filter((one): one is ClusterNotice => one.severity === 'notice')
  const verdict = { status: statusOf(problems[0]?.severity, isStrict), problems, notices }
  if ('error' in observation)
    return { ...verdict, clusterId: null, quorum: null, brokers: [], partitions: null, groups: null }
  const { clusterId, quorum, brokers, standbys = [], topics, groups } = observation
  return {
    ...verdict,
    clusterId,
    quorum:
      typeof quorum === 'string'
        ? null
        : { leaderId: quorum.leaderId, voters: quorum.voters, silentVoters: quorum.silentVoters },
    brokers: brokers.map(brokerHealth),
    ...(standbys.length > 0 && { standbys: standbys.map(({ status }) => status) }),
    partitions: topics && {
      total: sumField(topics.topics, 'partitions'),
      offline: sumField(topics.topics, 'offline'),
      belowMinimum: sumField(topics.topics, 'belowMinimum'),
      underReplicated: sumField(topics.topics, 'underReplicated'),
    },
    groups: groups && { total: groups.total, stalled: groups.stalled, fallingBehind: groups.fallingBehind },
  }
}

function statusOf(worst: ClusterProblem['severity'] | undefined, isStrict: boolean): ClusterHealthStatus {
  if (worst === 'warning') return isStrict ? 'degraded' : 'healthy'
  return worst ?? 'healthy'
}

/** Sorts the findings, the worst first. Several brokers may report the same one. */
function listProblems(findings: readonly Finding[]): readonly (ClusterProblem | ClusterNotice)[] {
  const all = findings.map((finding) => {
    const { code, message, advice, command, brokerId, subject } = finding
    return {
      code,
      severity: severityOf(finding),
      message,
      advice,
      command: command === undefined ? null : `vltava ${command}`,
      ...(brokerId !== undefined && { brokerId }),
      ...(subject && { subject }),
    }
  })
  return [...new Map(all.map((one) => [`${one.code} ${one.severity} ${one.message}`, one])).values()].sort(
    compareSeverities,
  )
}

function contactProblem(error: VltavaError): Finding {
  const { code, message } = error
  if (code === 'BROKER_FENCED') {
    const advice =
      'Wait until the brokers have started. They need a majority of the controllers for that. If a broker does not start, look for errors in its log, such as a file that it may not open.'
    return { code: 'broker-not-ready', severity: 'unavailable', message, advice }
  }
  if (code === 'UNSUPPORTED_VERSION') return { code: 'refused', message, advice: INCOMPATIBLE_VERSION_ADVICE }
  return error.retriable
    ? {
        code: 'unreachable',
        message,
        advice: 'Start the brokers, or correct the bootstrap addresses and the TLS options.',
      }
    : { code: 'refused', message, advice: 'Correct the credentials or the addresses.' }
}
