import type { VNode } from 'preact'
import { useCallback, useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { looksLikeSeveralPrincipals } from '../../src/client/common/acl-shorthands.ts'
import { userNameOf } from '../../src/model/login.ts'
import {
  QUOTA_DEFAULT,
  QUOTA_NAMES,
  type Quota,
  type QuotaEntity,
  type QuotaName,
  quotaChangeValidationError,
  quotaKey,
  withCanonicalIp,
} from '../../src/model/quotas.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePermissions } from '../app/permissions.ts'
import { Field, FormDialog } from '../ui/dialog.tsx'
import { SelectField } from '../ui/inputs.tsx'
import { type Column, useSearch } from '../ui/table.tsx'
import { type EntryDialogProps, EntryList, Name } from './entry-list.tsx'
import {
  entityText,
  QUOTA_LABELS,
  quotaChanges,
  quotaNamesOf,
  quotaText,
  quotaToInput,
} from './quota-draft.ts'

const COLUMNS: readonly Column<Quota>[] = [
  {
    title: 'Applies to',
    sortBy: ({ entity }) => entityText(entity),
    cell: ({ entity }) => <Name text={entityText(entity)} />,
  },
  ...QUOTA_NAMES.map(
    (name): Column<Quota> => ({
      title: QUOTA_LABELS[name],
      isNumber: true,
      sortBy: ({ values }) => values[name] ?? -1,
      cell: ({ values }) => (values[name] === undefined ? null : quotaText(name, values[name])),
    }),
  ),
]

const KINDS = {
  user: 'A user',
  clientId: 'A client id',
  'user,clientId': 'A user with a client id',
  ip: 'An IP address',
}
const ENTITY_LABELS = { user: 'User', clientId: 'Client id', ip: 'IP address' } as const
const HINTS: Readonly<Record<QuotaName, string>> = {
  producer_byte_rate: 'Bytes per second, such as 512KiB or 10MiB.',
  consumer_byte_rate: 'Bytes per second, such as 512KiB or 10MiB.',
  request_percentage: 'The percentage of a broker’s time, such as 25.',
  connection_creation_rate: 'Connections per second, such as 50.',
}

export function Quotas(): VNode {
  const { quotas } = useClient().admin
  const matches = useSearch()
  return (
    <EntryList
      noun="quota"
      label="Quotas"
      load={useCallback(() => quotas.describe({}, SHORT_TIMEOUT), [quotas])}
      columns={COLUMNS}
      keyOf={({ entity }) => quotaKey(entity)}
      describe={({ entity }) => entityText(entity)}
      matches={({ entity }) => matches(entityText(entity))}
      whenEmpty="A quota slows down a user, a client id or an address that takes more than its share."
      mayAlter={usePermissions().cluster.includes('alter-configs')}
      createLabel="Add quota"
      EditDialog={QuotaDialog}
      DeleteDialog={DeleteQuota}
    />
  )
}

function QuotaDialog({ entry, onChanged, onClose }: EntryDialogProps<Quota | null>): VNode {
  const { quotas } = useClient().admin
  const [kind, setKind] = useState<keyof typeof KINDS>('user')
  const parts = kind.split(',') as (keyof QuotaEntity)[]
  const names = quotaNamesOf(entry ? entry.entity.ip !== null : kind === 'ip')
  const save = async (field: (name: string) => string): Promise<void> => {
    const typed = (part: keyof QuotaEntity): string | null => {
      const name = part === 'user' ? userNameOf(field(part).trim()) : field(part).trim()
      return parts.includes(part) ? name : null
    }
    const entity =
      entry?.entity ?? withCanonicalIp({ user: typed('user'), clientId: typed('clientId'), ip: typed('ip') })
    const problem = quotaChangeValidationError({ entity, values: [], removed: [] })
    if (problem !== null) throw new Error(problem)
    if (entry === null && (looksLikeSeveralPrincipals(entity.user ?? '') || entity.clientId?.includes(',')))
      throw new Error(
        'That looks like several names. Add a quota for each. For a single name with a comma, use “vltava quota set”.',
      )
    const changes = quotaChanges(names, entry?.values ?? {}, field)
    if (names.every((name) => field(name).trim() === ''))
      throw new Error(`Give at least one limit${entry ? ', or delete the quota instead' : ''}.`)
    const stored = entry ? [] : await quotas.describe(entity, SHORT_TIMEOUT)
    if (stored.some((quota) => quotaKey(quota.entity) === quotaKey(entity)))
      throw new Error(`There is a quota for ${entityText(entity)} already. Change that one instead.`)
    if (Object.keys(changes).length > 0) await quotas.set(entity, changes, SHORT_TIMEOUT)
    onChanged()
  }
  return (
    <FormDialog
      title={entry ? `Change the quota for ${printableLine(entityText(entry.entity))}` : 'Add a quota'}
      submit="Save"
      onSubmit={save}
      onClose={onClose}
    >
      {entry === null && <SelectField label="Applies to" choices={KINDS} value={kind} onChange={setKind} />}
      {entry === null &&
        parts.map((part) => (
          <Field
            key={part}
            label={ENTITY_LABELS[part]}
            hint={`Type ${QUOTA_DEFAULT} for each one without its own quota.`}
          >
            <input name={part} required autocomplete="off" autocapitalize="off" spellcheck={false} />
          </Field>
        ))}
      {names.map((name) => (
        <Field key={name} label={QUOTA_LABELS[name]} hint={HINTS[name]}>
          <input
            name={name}
            autocomplete="off"
            autocapitalize="off"
            placeholder="not set"
            defaultValue={quotaToInput(name, entry?.values[name])}
          />
        </Field>
      ))}
      <small>Each broker enforces these limits separately.</small>
    </FormDialog>
  )
}

function DeleteQuota({ entry: { entity }, onChanged, onClose }: EntryDialogProps<Quota>): VNode {
  const { quotas } = useClient().admin
  const removal = Object.fromEntries(quotaNamesOf(entity.ip !== null).map((name) => [name, null]))
  return (
    <FormDialog
      title={`Delete the quota for ${printableLine(entityText(entity))}`}
      submit="Delete the quota"
      isDangerous
      onSubmit={() => quotas.set(entity, removal, SHORT_TIMEOUT).then(onChanged)}
      onClose={onClose}
    >
      <p>
        A more general quota applies instead, such as a default. If there is none, these clients have no
        limit.
      </p>
    </FormDialog>
  )
}
