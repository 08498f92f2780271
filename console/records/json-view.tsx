import type { ComponentChildren, VNode } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { count } from '../ui/format.ts'
import { type JsonLine, outlineJson, tokenizeJson } from './logic/json-outline.ts'
import {
  JSON_INDENT_LEVELS_MAX,
  JSON_PAGE_LINES,
  JSON_TOKEN_MAX_CHARS,
  SHOWN_MAX_CHARS,
} from './logic/limits.ts'

/** Colours a line of JSON. Other text is returned as it is. */
export function colourJson(text: string): ComponentChildren {
  const tokens = tokenizeJson(text)
  return (
    tokens?.map(({ kind, text: part }) =>
      kind === 'punctuation' ? part : <span class={`json-${kind}`}>{part}</span>,
    ) ?? text
  )
}

interface Folding {
  /** Whether everything inside the outermost value is folded, unless it is in `toggled`. */
  readonly isAllFolded: boolean
  readonly toggled: ReadonlySet<number>
}

/** Valid JSON, indented and coloured, whose objects and arrays can be folded. */
export function JsonView({ json }: { readonly json: string }): VNode {
  const [{ isAllFolded, toggled }, setFolding] = useState<Folding>({ isAllFolded: false, toggled: new Set() })
  const [pages, setPages] = useState(1)
  const [focusedAt, setFocusedAt] = useState(-1)
  const { lines, hasMoreLines, hasCutToken } = useMemo(
    () =>
      outlineJson(json, {
        isFolded: (at, depth) => (isAllFolded && depth > 0) !== toggled.has(at),
        maxLines: pages * JSON_PAGE_LINES,
        maxChars: pages * SHOWN_MAX_CHARS,
        tokenMaxChars: JSON_TOKEN_MAX_CHARS,
      }),
    [json, isAllFolded, toggled, pages],
  )
  const toggle = (at: number): void =>
    setFolding((last) => {
      const next = new Set(last.toggled)
      if (!next.delete(at)) next.add(at)
      return { ...last, toggled: next }
    })
  // Only one fold button is a tab stop, so that Tab leaves a long value at once. The arrow keys reach the others.
  const tabStop = lines.find(({ at, fold }) => at === focusedAt && fold !== null) ?? lines[0]
  const canFoldAll = isAllFolded || lines.some(({ depth, fold }) => depth > 0 && fold !== null)
  return (
    <>
      <pre class="json">
        {lines.map((line) => (
          <Line
            key={line.at}
            line={line}
            isTabStop={line === tabStop}
            onToggle={toggle}
            onFocus={setFocusedAt}
          />
        ))}
      </pre>
      <div class="row json-actions">
        {canFoldAll && (
          <button
            type="button"
            class="small"
            onClick={() => setFolding({ isAllFolded: !isAllFolded, toggled: new Set() })}
          >
            {isAllFolded ? 'Unfold all' : 'Fold all'}
          </button>
        )}
        {hasMoreLines && (
          <button type="button" class="small" onClick={() => setPages(pages + 1)}>
            Show more lines
          </button>
        )}
        {hasCutToken && <small>Very long strings are cut. “Copy” takes all of the value.</small>}
      </div>
    </>
  )
}

function Line(props: {
  readonly line: JsonLine
  readonly isTabStop: boolean
  readonly onToggle: (at: number) => void
  readonly onFocus: (at: number) => void
}): VNode {
  const { at, depth, text, fold } = props.line
  const indent = 2 * Math.min(depth, JSON_INDENT_LEVELS_MAX)
  const coloured = useMemo(() => colourJson(printableLine(text)), [text])
  return (
    <span style={{ '--indent': `${indent}ch` }}>
      {' '.repeat(indent)}
      {fold !== null && (
        <button
          type="button"
          aria-label={printableLine(
            /^(".*"): [[{]/s.exec(text)?.[1] ?? (text[0] === '[' ? 'Array' : 'Object'),
          )}
          aria-expanded={fold === 'open'}
          tabIndex={props.isTabStop ? 0 : -1}
          onClick={() => props.onToggle(at)}
          onFocus={() => props.onFocus(at)}
          onKeyDown={onArrowKey}
        />
      )}
      {coloured}
      {fold !== null && fold !== 'open' && (
        <small>{` ${count(fold.hiddenEntries)} ${fold.hiddenEntries === 1 ? 'entry' : 'entries'}`}</small>
      )}
      {'\n'}
    </span>
  )
}

/** As in a tree: up and down move between the fold buttons, left folds and right unfolds. */
function onArrowKey(event: KeyboardEvent): void {
  if (!event.key.startsWith('Arrow') || event.altKey || event.metaKey) return
  event.preventDefault()
  const button = event.currentTarget as HTMLButtonElement
  if (event.key === 'ArrowUp' || event.key === 'ArrowDown') {
    const buttons = [...button.closest('pre')!.querySelectorAll('button')]
    buttons[buttons.indexOf(button) + (event.key === 'ArrowUp' ? -1 : 1)]?.focus()
  } else if ((event.key === 'ArrowLeft') === (button.getAttribute('aria-expanded') === 'true')) button.click()
}
