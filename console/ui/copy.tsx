import type { VNode } from 'preact'
import { useState } from 'preact/hooks'

export function CopyButton({
  text,
  label = 'Copy',
}: {
  readonly text: () => string
  readonly label?: string
}): VNode {
  const [outcome, setOutcome] = useState<string | null>(null)
  const onClick = (): void => {
    copy(text()).then(
      () => setOutcome('Copied'),
      () => setOutcome('The browser refused'),
    )
  }
  return (
    <button type="button" class="small" aria-live="polite" onClick={onClick} onBlur={() => setOutcome(null)}>
      {outcome ?? label}
    </button>
  )
}

/** Shows a shell command with a copy button. */
export function Command({ text }: { readonly text: string }): VNode {
  return (
    <div class="command">
      <code>{text}</code>
      <CopyButton text={() => text} />
    </div>
  )
}

async function copy(text: string): Promise<void> {
  if (isSecureContext) return navigator.clipboard.writeText(text)
  // `navigator.clipboard` is unavailable outside secure contexts (plain HTTP from another host).
  const fill = (event: ClipboardEvent): void => {
    event.clipboardData?.setData('text/plain', text)
    event.preventDefault()
  }
  document.addEventListener('copy', fill)
  const isCopied = document.execCommand('copy')
  document.removeEventListener('copy', fill)
  if (!isCopied) throw new Error('The browser refused to copy.')
}
