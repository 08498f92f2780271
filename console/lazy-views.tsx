// Lazy-loaded views. They are preloaded shortly after startup, or loaded on first use.
import type { FunctionComponent } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { Empty } from './ui/states.tsx'

const loadTopic = async () => (await import('./topics/topic-page.tsx')).TopicPage
const loadRecords = async () => (await import('./records/records-view.tsx')).RecordsView
const loadGroups = async () => (await import('./groups/groups-view.tsx')).GroupsView
const loadGroup = async () => (await import('./groups/group-view.tsx')).GroupView
const loadDeadLetters = async () => (await import('./dead-letters/dead-letters-view.tsx')).DeadLettersView
const loadBrokers = async () => (await import('./brokers/brokers-view.tsx')).BrokersView
const loadAccess = async () => (await import('./access/access-view.tsx')).AccessView

export const TopicPage = lazy(loadTopic)
export const RecordsView = lazy(loadRecords)
export const GroupsView = lazy(loadGroups)
export const GroupView = lazy(loadGroup)
export const DeadLettersView = lazy(loadDeadLetters)
export const BrokersView = lazy(loadBrokers)
export const AccessView = lazy(loadAccess)

/** Long enough for the first view to render. */
const PRELOAD_AFTER_MS = 1_500

/** Loads the lazy views early, so that they still work if the broker that served the page goes down. */
export function preloadViews(): void {
  setTimeout(() => {
    // Ignore errors here: a view reports its load failure when it is rendered.
    for (const load of [
      loadTopic,
      loadRecords,
      loadGroups,
      loadGroup,
      loadDeadLetters,
      loadBrokers,
      loadAccess,
    ])
      load().catch(() => {})
  }, PRELOAD_AFTER_MS)
}

function lazy<Props extends object>(load: () => Promise<FunctionComponent<Props>>): FunctionComponent<Props> {
  return (props) => {
    const [View, setView] = useState<FunctionComponent<Props> | 'failed' | null>(null)
    useLayoutEffect(() => {
      load().then(
        (loaded) => setView(() => loaded),
        () => setView('failed'),
      )
    }, [])
    if (View === null)
      return (
        <p class="empty" role="status">
          Loading…
        </p>
      )
    if (View !== 'failed') return <View {...props} />
    // No retry: browsers cache a failed import until the page is reloaded.
    return (
      <Empty title="This view could not be loaded">
        The broker that served the page is down or was upgraded. Reload the page, or open it on another
        broker.
      </Empty>
    )
  }
}
