import type { ComponentChildren, VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/printable.ts'
import { Problem } from './states.tsx'

interface DialogProps {
  readonly title: string
  readonly isWide?: boolean
  /** Ignores Escape. Browsers let a second Escape through, so the user is never trapped. */
  readonly isHeld?: boolean
  readonly onClose: () => void
  readonly children: ComponentChildren
}

/** Open while it is rendered. The browser keeps the focus inside, closes it on Escape and gives the focus back. */
export function Dialog({ title, isWide, isHeld, onClose, children }: DialogProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => {
    const element = dialog.current!
    element.showModal()
    return () => element.close()
  }, [])
  return (
    <dialog
      ref={dialog}
      class={isWide ? 'wide' : ''}
      aria-label={title}
      onCancel={(event) => (isHeld && event.cancelable ? event.preventDefault() : onClose())}
    >
      <h2>{title}</h2>
      {children}
    </dialog>
  )
}

interface FormDialogProps extends DialogProps {
  /** The label of the button. */
  readonly submit: string
  readonly isDangerous?: boolean
  readonly isDisabled?: boolean
  /** Gets the text of each field by its name. The dialog closes on success, and else shows the error. */
  readonly onSubmit: (field: (name: string) => string) => Promise<unknown>
}

export function FormDialog(props: FormDialogProps): VNode {
  const [isBusy, setBusy] = useState(false)
  const [error, setError] = useState<unknown>(null)
  const submit = async (form: HTMLFormElement): Promise<void> => {
    setBusy(true)
    setError(null)
    try {
      await props.onSubmit(fieldsOf(form))
      // Another dialog may have taken the place of this one.
      if (form.isConnected) props.onClose()
    } finally {
      setBusy(false)
    }
  }
  // Nothing takes a sent request back, and a closed dialog could not tell of its failure.
  return (
    <Dialog {...props} isHeld={isBusy}>
      <form
        class="stack"
        onSubmit={(event) => {
          event.preventDefault()
          submit(event.currentTarget).catch(setError)
        }}
      >
        {props.children}
        <Problem error={error} />
        <div class="row end">
          <button type="button" disabled={isBusy} onClick={props.onClose}>
            Cancel
          </button>
          <button
            type="submit"
            class={props.isDangerous ? 'primary danger' : 'primary'}
            disabled={isBusy || props.isDisabled}
          >
            {props.submit}
          </button>
        </div>
      </form>
    </Dialog>
  )
}

/** Asks for the name of a thing before it is destroyed. */
export function ConfirmDialog(props: FormDialogProps & { readonly name: string }): VNode {
  const [typed, setTyped] = useState('')
  return (
    <FormDialog
      {...props}
      isDangerous
      isDisabled={typed !== props.name && typed !== printableLine(props.name)}
    >
      <p>{props.children}</p>
      <Field label={`Type ${printableLine(props.name)} to confirm`}>
        <input
          autocomplete="off"
          autocapitalize="off"
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </Field>
    </FormDialog>
  )
}

/** A control with its label. */
export function Field(props: {
  readonly label: string
  readonly hint?: string
  readonly children: ComponentChildren
}): VNode {
  return (
    // biome-ignore lint/a11y/noLabelWithoutControl: the control is the child
    <label class="field">
      <span>{props.label}</span>
      {props.children}
      {props.hint && <small>{props.hint}</small>}
    </label>
  )
}

export function fieldsOf(form: HTMLFormElement): (name: string) => string {
  const data = new FormData(form)
  return (name) => (data.get(name) as string | null) ?? ''
}
