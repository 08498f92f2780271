import { createContext } from 'preact'
import { useContext, useState } from 'preact/hooks'
import { readStored, store } from './storage.ts'

export const TimeZoneContext = createContext('UTC')

/** Returns the IANA name of the time zone used to display and parse times. */
export function useTimeZone(): string {
  return useContext(TimeZoneContext)
}

/** Lists the selectable time zones, the browser's own first. */
export function timeZones(): readonly string[] {
  const own = new Intl.DateTimeFormat().resolvedOptions().timeZone
  // On a system without a time zone, Chromium reports `Etc/Unknown` but rejects it as input.
  const first = own && own !== 'Etc/Unknown' ? own : 'UTC'
  return [...new Set([first, 'UTC', ...Intl.supportedValuesOf('timeZone')])]
}

/** A preference persisted in localStorage. The first choice is the default. */
export function usePreference(name: string, choices: readonly string[]): [string, (value: string) => void] {
  const [stored, setStored] = useState(() => readStored('localStorage', name))
  const choose = (value: string): void => {
    store('localStorage', name, value)
    setStored(value)
  }
  return [choices.find((choice) => choice === stored) ?? choices[0]!, choose]
}
