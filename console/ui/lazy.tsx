import type { FunctionComponent } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { Empty } from './states.tsx'

/** A component that loads the real one when it is first rendered. */
export function lazy<Props extends object>(
  load: () => Promise<FunctionComponent<Props>>,
): FunctionComponent<Props> {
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
