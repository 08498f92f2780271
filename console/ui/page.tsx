import type { ComponentChildren, VNode } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'

export type Tone = 'good' | 'warn' | 'bad' | 'plain'

interface Titled {
  readonly title: string
  /** Buttons beside the title. */
  readonly actions?: ComponentChildren
  readonly children: ComponentChildren
}

/** A view with its heading. The heading receives focus, so that screen readers announce the new view. */
export function Page(
  props: Titled & { readonly parent?: { readonly label: string; readonly href: string } },
): VNode {
  const { parent } = props
  const title = printableLine(props.title)
  const heading = useRef<HTMLHeadingElement>(null)
  useLayoutEffect(() => {
    document.title = `${title} · Vltava`
    heading.current?.focus()
  }, [title])
  return (
    <>
      <div class="heading">
        <div>
          {parent && <a href={parent.href}>‹ {parent.label}</a>}
          <h1 ref={heading} tabIndex={-1}>
            {title}
          </h1>
        </div>
        <div class="row">{props.actions}</div>
      </div>
      {props.children}
    </>
  )
}

export function Card({ title, actions, children }: Titled): VNode {
  return (
    <section class="card" aria-label={title}>
      <div class="heading">
        <h2>{title}</h2>
        <div class="row">{actions}</div>
      </div>
      {children}
    </section>
  )
}

export function Badge({
  tone,
  children,
}: {
  readonly tone: Tone
  readonly children: ComponentChildren
}): VNode {
  return <span class={`badge ${tone}`}>{children}</span>
}

/** One statistic inside `<dl class="stats">`. */
export function Stat(props: {
  readonly label: string
  readonly tone?: Tone
  readonly children: ComponentChildren
}): VNode {
  return (
    <div class={`stat ${props.tone ?? ''}`}>
      <dt>{props.label}</dt>
      <dd>{props.children}</dd>
    </div>
  )
}
