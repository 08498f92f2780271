import type { ComponentChildren, VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { ErrorNotice } from './states.tsx'

interface DialogProps {
  readonly title: string
  readonly isWide?: boolean
  /** Ignores Escape. Browsers still close the dialog on a second Escape, so the user is never trapped. */
  readonly ignoresEscape?: boolean
  readonly onClose: () => void
  readonly children: ComponentChildren
}

/** A modal dialog, open while mounted. The browser traps focus, closes it on Escape and restores focus. */
export function Dialog({ title, isWide, ignoresEscape, onClose, children }: DialogProps): VNode {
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
      onCancel={(event) => (ignoresEscape && event.cancelable ? event.preventDefault() : onClose())}
    >
      <h2>{title}</h2>
      {children}
    </dialog>
  )
}

interface FormDialogProps extends DialogProps {
  /** The label of the submit button. */
  readonly submit: string
  /** The label of the other button, where "Cancel" would be ambiguous. */
  readonly dismiss?: string
  readonly isDangerous?: boolean
  readonly isDisabled?: boolean
  /** Receives a getter for the form's fields. The dialog closes on success and shows the error on failure. */
  readonly onSubmit: (field: (name: string) => string) => Promise<unknown>
}

export function FormDialog(props: FormDialogProps): VNode {
  const [isBusy, setBusy] = useState(false)
  const [error, setError] = useState<unknown>(null)
  const submit = async (form: HTMLFormElement): Promise<void> => {
    setBusy(true)
    setError(null)
    try {
      await props.onSubmit(formFields(form))
      // Another dialog may have replaced this one in the meantime.
      if (form.isConnected) props.onClose()
    } finally {
      setBusy(false)
    }
  }
  // Stay open while busy: a sent request cannot be cancelled, and a closed dialog could not show its error.
  return (
    <Dialog {...props} ignoresEscape={isBusy}>
      <form
        class="stack"
        onSubmit={(event) => {
          event.preventDefault()
          submit(event.currentTarget).catch(setError)
        }}
      >
        {props.children}
        <ErrorNotice error={error} />
        <div class="row end">
          <button type="button" disabled={isBusy} onClick={props.onClose}>
            {props.dismiss ?? 'Cancel'}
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

/** Confirms a destructive action by making the user type the resource's name. */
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

/** A form control with its label. */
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

export function formFields(form: HTMLFormElement): (name: string) => string {
  const data = new FormData(form)
  return (name) => (data.get(name) as string | null) ?? ''
}
