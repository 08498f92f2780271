import type { VNode } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import type { DeletedUser, UserListing } from '../../src/client/browser.ts'
import { looksLikeSeveralPrincipals } from '../../src/client/common/acl-shorthands.ts'
import { describeSchedule } from '../../src/model/timers.ts'
import { userNameValidationError } from '../../src/model/users.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePermissions } from '../app/permissions.ts'
import { Command } from '../ui/copy.tsx'
import { ConfirmDialog, Dialog, Field, FormDialog } from '../ui/dialog.tsx'
import { SelectField } from '../ui/inputs.tsx'
import type { EntryDialogProps } from './entry-list.tsx'

const SOURCES = { generated: 'Generate a random one', typed: 'Type my own' }

/** 192 random bits in hex, like the passwords of `vltava user create`. */
function randomPassword(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(24)), (byte) =>
    byte.toString(16).padStart(2, '0'),
  ).join('')
}

/** Creates a user, or replaces a user's password. */
export function PasswordDialog({ entry, onChanged, onClose }: EntryDialogProps<UserListing | null>): VNode {
  const { users } = useClient().admin
  const isOwn = usePermissions().principal === `User:${entry?.name}` && entry !== null
  const [generated] = useState(randomPassword)
  const [source, setSource] = useState<keyof typeof SOURCES>('generated')
  /** The user whose generated password is on display. */
  const [savedFor, setSavedFor] = useState<string | null>(null)
  // The form closes after a success, which must not take the password along.
  const mayClose = useRef(true)
  const save = async (field: (name: string) => string): Promise<void> => {
    const name = entry?.name ?? field('name').trim()
    const problem = userNameValidationError(name)
    if (problem !== null) throw new Error(problem)
    if (entry === null && looksLikeSeveralPrincipals(name))
      throw new Error(
        'That looks like several names. Create one user at a time. For a name with a comma, use “vltava user create”.',
      )
    if (field('password') !== field('repeated')) throw new Error('The two passwords differ. Type them again.')
    const user = { name, password: source === 'typed' ? field('password') : generated, ...SHORT_TIMEOUT }
    if (entry === null) await users.create(user)
    else {
      // A new password must not add a mechanism or weaken the hash.
      const mechanisms = entry.credentials.map(({ mechanism }) => mechanism)
      const iterations = Math.max(...entry.credentials.map((credential) => credential.iterations))
      await users.setPassword({ ...user, mechanisms, iterations })
    }
    onChanged()
    if (source === 'typed' || isOwn) return
    mayClose.current = false
    setSavedFor(name)
  }
  if (savedFor !== null) return <GeneratedPassword user={savedFor} password={generated} onClose={onClose} />
  return (
    <FormDialog
      title={entry === null ? 'Create a user' : `Set the password of ${printableLine(entry.name)}`}
      submit={entry === null ? 'Create' : 'Replace the password'}
      isDangerous={entry !== null}
      onSubmit={save}
      onClose={() => mayClose.current && onClose()}
    >
      {entry === null ? (
        <Field label="Name">
          <input name="name" required autocomplete="off" autocapitalize="off" spellcheck={false} />
        </Field>
      ) : (
        <p>
          This ends the user’s connections and tokens.{' '}
          {isOwn
            ? 'It is your own user, so you will have to log in again.'
            : 'Its clients need the new password.'}
        </p>
      )}
      <SelectField label="Password" choices={SOURCES} value={source} onChange={setSource} />
      {source === 'typed' && <TypedPassword />}
      {/* The login form replaces this view as soon as one's own password changes, so it must be saved first. */}
      {source === 'generated' && isOwn && (
        <div class="stack password">
          <Command text={generated} />
          <label class="check">
            <input type="checkbox" required /> I have saved this password. It will not be shown again.
          </label>
        </div>
      )}
    </FormDialog>
  )
}

function TypedPassword(): VNode {
  return (
    <>
      <Field label="New password" hint="Accounts are not locked after failed logins, so choose a long one.">
        <input name="password" type="password" required autocomplete="new-password" />
      </Field>
      <Field label="Repeat it">
        <input name="repeated" type="password" required autocomplete="new-password" />
      </Field>
    </>
  )
}

function DoneRow({ onClick }: { readonly onClick: () => void }): VNode {
  return (
    <div class="row end">
      <button type="button" class="primary" onClick={onClick}>
        Done
      </button>
    </div>
  )
}

function GeneratedPassword(props: {
  readonly user: string
  readonly password: string
  readonly onClose: () => void
}): VNode {
  return (
    <Dialog title={`The password of ${printableLine(props.user)}`} ignoresEscape onClose={props.onClose}>
      <div class="stack password">
        <p>Copy it now. It is shown only this once, because the cluster stores only a hash.</p>
        <Command text={props.password} />
        <DoneRow onClick={props.onClose} />
      </div>
    </Dialog>
  )
}

function EndedSchedules(props: {
  readonly name: string
  readonly deleted: DeletedUser
  readonly onClose: () => void
}): VNode {
  const { schedules, isComplete } = props.deleted
  return (
    <Dialog title={`Deleted ${printableLine(props.name)}`} onClose={props.onClose}>
      <div class="stack">
        <p>Its schedules have ended.{!isComplete && ' Not all of them could be listed.'}</p>
        <ul>
          {schedules.map(({ topic, timerId, schedule }) => (
            <li key={`${topic}/${timerId}`}>
              {printableLine(timerId)} of {topic}: {describeSchedule(schedule!)}
            </li>
          ))}
        </ul>
        <DoneRow onClick={props.onClose} />
      </div>
    </Dialog>
  )
}

export function DeleteUser({ entry: { name }, onChanged, onClose }: EntryDialogProps<UserListing>): VNode {
  const { users, acls } = useClient().admin
  const principal = `User:${name}`
  const isOwn = usePermissions().principal === principal
  const [deleted, setDeleted] = useState<DeletedUser | null>(null)
  // The form closes after a success, which must not take the list of the schedules along.
  const mayClose = useRef(true)
  const remove = async (field: (name: string) => string): Promise<void> => {
    // The user goes first: without its deny ACLs, a user that still exists could do more than before.
    const result = await users.delete(name, SHORT_TIMEOUT)
    onChanged()
    if (field('acls') !== '')
      await acls.remove({ principal }, SHORT_TIMEOUT).catch((error: Error) => {
        throw new Error(`The user is deleted, but its ACLs are not: ${error.message}`)
      })
    if (result.schedules.length === 0 && result.isComplete) return
    mayClose.current = false
    setDeleted(result)
  }
  if (deleted !== null) return <EndedSchedules name={name} deleted={deleted} onClose={onClose} />
  return (
    <ConfirmDialog
      title={`Delete ${printableLine(name)}`}
      name={name}
      submit="Delete the user"
      onSubmit={remove}
      onClose={() => mayClose.current && onClose()}
    >
      This ends the user’s schedules, connections and tokens{isOwn && ', including those of this page'}. Its
      ACLs and quotas would apply to a later user of the same name.
      {!isOwn && (
        <label class="check">
          <input type="checkbox" name="acls" /> Also delete its ACLs
        </label>
      )}
    </ConfirmDialog>
  )
}
