import type { VNode } from 'preact'
import { href } from '../app/route.ts'

/** Links to the parts of a view. `tabs` maps the path segment after `base` to its label; an empty one links to `base`. */
export function Tabs(props: {
  readonly label: string
  readonly base: readonly string[]
  readonly tabs: Readonly<Record<string, string>>
  readonly current: string
}): VNode {
  const { base, current } = props
  return (
    <nav class="tabs" aria-label={props.label}>
      {Object.entries(props.tabs).map(([path, label]) => (
        <a
          key={path}
          href={href(path ? [...base, path] : base)}
          aria-current={path === current ? 'page' : undefined}
        >
          {label}
        </a>
      ))}
    </nav>
  )
}
