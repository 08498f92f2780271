import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { useTimeZone } from '../app/preferences.ts'
import { IntegerField, SelectField, TextField, TimeField } from '../ui/inputs.tsx'
import { formatWallTime, parseWallTime } from '../ui/zoned-time.ts'
import type { SearchParams } from './logic/search-params.ts'

const STARTS = {
  '': 'The newest',
  beginning: 'The oldest',
  offset: 'An offset',
  time: 'A time',
}
const HOUR_MS = 3_600_000

/** Converts search parameters to form values; the time becomes wall-clock time in `timeZone`. */
function toFormValues(params: SearchParams, timeZone: string): SearchParams {
  return {
    ...params,
    time: formatWallTime(params.time === '' ? Date.now() - HOUR_MS : Number(params.time), timeZone),
  }
}

export function SearchForm({
  params,
  onSearch,
}: {
  readonly params: SearchParams
  readonly onSearch: (params: SearchParams) => void
}): VNode {
  const timeZone = useTimeZone()
  const [typed, setTyped] = useState(() => toFormValues(params, timeZone))
  const isTimeTyped = useRef(false)
  useLayoutEffect(() => {
    isTimeTyped.current = false
    setTyped(toFormValues(params, timeZone))
  }, [params])
  // When the time zone changes, keep the user's input, but convert a prefilled time to the new zone.
  useLayoutEffect(() => {
    if (!isTimeTyped.current) setTyped((now) => ({ ...now, time: toFormValues(params, timeZone).time }))
  }, [timeZone])
  const bindField = (name: keyof SearchParams) => ({
    value: typed[name],
    onChange: (value: string) => {
      if (name === 'time') isTimeTyped.current = true
      setTyped({ ...typed, [name]: value })
    },
  })
  const search = (): void =>
    onSearch({
      ...typed,
      live: '',
      offset: typed.from === 'offset' ? typed.offset : '',
      time: typed.from === 'time' ? String(parseWallTime(typed.time, timeZone)) : '',
    })
  return (
    <form
      class="card record-search"
      aria-label="Find records"
      onSubmit={(event) => {
        event.preventDefault()
        search()
      }}
    >
      <div>
        <TextField label="Key" placeholder="The whole key" {...bindField('key')} />
        <TextField label="Text" placeholder="Any part" {...bindField('text')} />
        <TextField label="Header" placeholder="name=value" {...bindField('header')} />
        <TextField label="JSON path" placeholder="$.user.id = 42" {...bindField('json')} />
      </div>
      <div>
        <SelectField<string> label="Start at" choices={STARTS} {...bindField('from')} />
        {typed.from === 'offset' && <IntegerField label="Offset" {...bindField('offset')} />}
        {typed.from === 'time' && <TimeField label="Time" {...bindField('time')} />}
        <IntegerField label="Partition" whenEmpty="All" {...bindField('partition')} />
        <div class="row">
          <button type="submit" class="primary">
            Search
          </button>
          <button
            type="button"
            onClick={() => onSearch({ ...typed, live: '1', from: '', offset: '', time: '' })}
          >
            Live tail
          </button>
        </div>
      </div>
    </form>
  )
}
