import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { ClusterProblem } from '../../src/client/browser.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { healthPollIntervalMs, usePoll } from '../app/poll.ts'
import { ErrorNotice } from '../ui/states.tsx'

/** While one of these lasts, a broker can neither upload tiered records nor make a backup. */
const STORE_CODES: readonly ClusterProblem['code'][] = ['object-store-unavailable', 'object-store-not-owned']

/**
 * The problems of the object store, and those that `shows` selects. Backups and remote sizes come from the cluster's metadata, so they
 * look sound even while the store is down. Needs `describe` on the cluster.
 */
export function StoreProblems({ shows }: { readonly shows: (problem: ClusterProblem) => boolean }): VNode {
  const { admin } = useClient()
  const { value, error } = usePoll(
    useCallback(() => admin.cluster.health(SHORT_TIMEOUT), [admin]),
    healthPollIntervalMs,
  )
  const problems = value?.problems.filter((one) => STORE_CODES.includes(one.code) || shows(one)) ?? []
  return (
    <>
      <ErrorNotice error={error}>The state of the object store is unknown.</ErrorNotice>
      {problems.map(({ message, advice }) => (
        <div key={message} class="notice warn" role="status">
          <strong>{printableLine(message)}</strong>
          <span>{printableLine(advice)}</span>
        </div>
      ))}
    </>
  )
}
