// `cluster.finalize` ends a rolling upgrade: the cluster starts to use the formats of the new release, and can no longer be rolled back.
//
// The active controller finalizes the release that it runs itself. A controller that is not upgraded yet cannot know of a later release, so
// it reports success in the middle of an upgrade. If the resulting metadata version is below the client's own, the client therefore asks
// the brokers for their releases, and throws if the upgrade is still in progress.
import { VERSION } from '../../base/version.ts'
import { finalizeUpgrade } from '../../formats/protocol/quorum-admin.ts'
import { surveyBroker } from '../../formats/protocol/surveys/surveys.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import { type Call, CONTROLLER, fetchMetadata } from '../cluster/call.ts'
import { queryBroker } from './admin-call.ts'

const SURVEY_TIMEOUT_MS = 5_000

/** The release of each broker, such as `0.6.0`; null if it did not report one. */
type Releases = ReadonlyMap<NodeId, string | null>

export async function finalizeCluster(call: Call): Promise<{ readonly metadataVersion: number }> {
  const { metadataVersion } = await call.send(finalizeUpgrade, {}, CONTROLLER)
  if (metadataVersion >= METADATA_VERSION) return { metadataVersion }
  const { brokers, controllerId } = await fetchMetadata(call, [])
  const survey = call.renewed(Math.min(SURVEY_TIMEOUT_MS, call.remainingMs))
  const releases = await Promise.all(
    brokers.map(async (broker) => {
      const stats = await queryBroker(survey, broker, surveyBroker, {})
      const software = stats instanceof VltavaError ? '' : stats.software
      return [broker.brokerId, /^vltava\/(\d+\.\d+\.\d+)/.exec(software)?.[1] ?? null] as const
    }),
  )
  const remedy = unfinishedUpgradeRemedy(new Map(releases), controllerId, VERSION)
  if (remedy === null) return { metadataVersion }
  const detail = `The upgrade is not finalized. The active controller is not upgraded yet, and has finalized only its own release, at metadata version ${metadataVersion}. ${remedy}`
  throw new VltavaError('UNSUPPORTED_VERSION', detail, { definite: false })
}

/**
 * Tells the operator which nodes to upgrade before finalizing again. The active controller must be known to run a release before
 * `clientRelease`.
 * @returns null if no broker is known to run a later release than the other brokers or than the controller
 */
export function unfinishedUpgradeRemedy(
  releases: Releases,
  controllerId: NodeId | null,
  clientRelease: string,
): string | null {
  const known = [...new Set(releases.values())].filter((one) => one !== null).sort(compareReleases)
  const newest = known.at(-1)
  // If all brokers run the same release before the client's, no upgrade is in progress, and the client is merely newer than the cluster.
  if (newest === undefined || (known.length === 1 && compareReleases(newest, clientRelease) < 0)) return null
  const brokersWith = (test: (release: string | null) => boolean): NodeId[] =>
    [...releases].flatMap(([id, release]) => (test(release) ? id : []))
  const old = brokersWith((release) => release !== null && release !== newest)
  // The controller is known to be behind, so list it even if it is no broker, or has not reported its release.
  if (controllerId !== null && !releases.get(controllerId)) old.push(controllerId)
  const unknown = brokersWith((release) => release === null).filter((id) => !old.includes(id))
  const list = (ids: readonly NodeId[]): string => ids.toSorted((a, b) => a - b).join(', ')
  return [
    ...(old.length > 0 ? [`First start these nodes with release ${newest}: ${list(old)}.`] : []),
    ...(unknown.length > 0 ? [`These brokers did not report their release: ${list(unknown)}.`] : []),
    `Finalize again when every broker and controller runs release ${newest}.`,
  ].join(' ')
}

function compareReleases(a: string, b: string): number {
  const [left, right] = [a, b].map((release) => release.split('.').map((part) => Number.parseInt(part, 10)))
  return left!.map((part, i) => part - right![i]!).find((difference) => difference !== 0) ?? 0
}
