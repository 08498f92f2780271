import type { ComponentChildren, VNode } from 'preact'
import { useErrorBoundary, useLayoutEffect, useMemo, useRef } from 'preact/hooks'
import { TimeZoneContext, timeZones, usePreference } from './app/preferences.ts'
import { href, useRoute } from './app/route.ts'
import logo from './ui/logo.svg'
import { ErrorNotice } from './ui/states.tsx'

const SECTIONS = [
  ['Overview', []],
  ['Topics', ['topics']],
  ['Groups', ['groups']],
  ['Queues', ['queues']],
  ['Transactions', ['transactions']],
  ['Brokers', ['brokers']],
  ['Backups', ['backups']],
  ['Access', ['access']],
] as const
const THEMES = ['System', 'Light', 'Dark']

/** The page shell shared by all views: header, navigation and preferences. */
export function Layout(props: {
  readonly account?: ComponentChildren
  readonly children: ComponentChildren
}): VNode {
  const { path } = useRoute()
  const zones = useMemo(timeZones, [])
  const [zone, setZone] = usePreference('time-zone', zones)
  const [theme, setTheme] = usePreference('theme', THEMES)
  const main = useRef<HTMLElement>(null)
  useLayoutEffect(() => document.documentElement.setAttribute('data-theme', theme), [theme])
  return (
    <TimeZoneContext.Provider value={zone}>
      <header class="top">
        <button type="button" class="skip" onClick={() => main.current?.focus()}>
          Skip to the content
        </button>
        <a class="brand" href={href([])}>
          <img src={logo} alt="" width={26} height={26} />
          Vltava
        </a>
        <nav aria-label="Main">
          {SECTIONS.map(([label, to]) => (
            <a key={label} href={href(to)} aria-current={path[0] === to[0] ? 'page' : undefined}>
              {label}
            </a>
          ))}
        </nav>
        <div class="preferences">
          <PreferenceSelect label="Time zone" choices={zones} value={zone} onChange={setZone} />
          <PreferenceSelect label="Theme" choices={THEMES} value={theme} onChange={setTheme} />
          {props.account}
        </div>
      </header>
      <main ref={main} tabIndex={-1}>
        <ErrorBoundary key={href(path.slice(0, 2))}>{props.children}</ErrorBoundary>
      </main>
    </TimeZoneContext.Provider>
  )
}

function PreferenceSelect(props: {
  readonly label: string
  readonly choices: readonly string[]
  readonly value: string
  readonly onChange: (value: string) => void
}): VNode {
  const { label, choices, value, onChange } = props
  const options = useMemo(() => choices.map((choice) => <option key={choice}>{choice}</option>), [choices])
  return (
    <select
      aria-label={label}
      title={label}
      value={value}
      onChange={(event) => onChange(event.currentTarget.value)}
    >
      {options}
    </select>
  )
}

/** Error boundary: a crash in one view leaves the others usable. */
function ErrorBoundary({ children }: { readonly children: ComponentChildren }): ComponentChildren {
  const [error] = useErrorBoundary((thrown) => reportError(thrown))
  return error ? <ErrorNotice error={error}>This view has failed. Reload the page.</ErrorNotice> : children
}
