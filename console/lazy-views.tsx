// The views that the browser loads after the first one, or when they are shown.
import type { FunctionComponent } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { Empty } from './ui/states.tsx'

const loadRecords = async () => (await import('./records/records-view.tsx')).RecordsView
const loadGroups = async () => (await import('./groups/groups-view.tsx')).GroupsView
const loadGroup = async () => (await import('./groups/group-view.tsx')).GroupView

export const RecordsView = lazy(loadRecords)
export const GroupsView = lazy(loadGroups)
export const GroupView = lazy(loadGroup)

/** The first view is drawn by then. */
const PRELOAD_AFTER_MS = 1_500

/** The page outlives the broker that served it, but cannot load a view without that broker. */
export function preloadViews(): void {
  setTimeout(() => {
    // A view tells of its failure when it is shown.
    for (const load of [loadRecords, loadGroups, loadGroup]) load().catch(() => {})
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
    // A browser remembers a failed import until the next reload.
    return (
      <Empty title="This view could not be loaded">
        The broker that served the page is down or was upgraded. Reload the page, or open it on another
        broker.
      </Empty>
    )
  }
}
