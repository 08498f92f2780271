import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { OPERATIONS_BY_RESOURCE } from '../../src/core/security/operations.ts'
import {
  ACL_WILDCARD,
  type Acl,
  type AclOperation,
  type AclResource,
  ANY_PRINCIPAL,
  aclKey,
  aclMatcher,
} from '../../src/model/acls.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePermissions } from '../app/permissions.ts'
import { useRoute } from '../app/route.ts'
import { FormDialog } from '../ui/dialog.tsx'
import { plural } from '../ui/format.ts'
import { SelectField, TextField } from '../ui/inputs.tsx'
import { type AclDraft, draftOf, EMPTY_DRAFT, expandDraft } from './acl-draft.ts'
import type { EntryDialogProps } from './entry-list.tsx'

export const RESOURCE_LABELS: Readonly<Record<AclResource, string>> = {
  topic: 'Topic',
  group: 'Group',
  cluster: 'Cluster',
  'transactional-id': 'Transactional id',
}
const ROLES = { producer: 'A producer', consumer: 'A consumer', custom: 'My own choice' }
const PERMISSIONS = { allow: 'Allow', deny: 'Deny, which overrides allow' }

export function resourceText({ resource, name, pattern }: Acl): string {
  if (resource === 'cluster') return 'the cluster'
  const kind = RESOURCE_LABELS[resource].toLowerCase()
  if (pattern === 'prefixed') return `${kind}s starting with “${name}”`
  return name === ACL_WILDCARD ? `all ${kind}s` : `${kind} ${name}`
}

/** Such as `allow User:ana read on topic orders`. */
export function aclText(acl: Acl): string {
  const host = acl.host === ACL_WILDCARD ? '' : ` from ${acl.host}`
  return `${acl.permission} ${acl.principal} ${acl.operation} on ${resourceText(acl)}${host}`
}

/** Adds ACLs, or replaces one. */
export function AclDialog({ entry, onChanged, onClose }: EntryDialogProps<Acl | null>): VNode {
  const { acls } = useClient().admin
  const shownPrincipal = useRoute().query.get('principal') ?? ''
  const [draft, setDraft] = useState(entry ? draftOf(entry) : { ...EMPTY_DRAFT, principal: shownPrincipal })
  const change = (part: Partial<AclDraft>): void => setDraft((before) => ({ ...before, ...part }))
  const expanded = expandDraft(draft, entry)
  const save = async (): Promise<void> => {
    if ('problem' in expanded) throw new Error(expanded.problem)
    // The new ACLs go first, so that clients never lose a permission that both the old and the new ones give.
    await acls.add(expanded.acls, SHORT_TIMEOUT)
    onChanged()
    if (entry === null || expanded.acls.some(aclMatcher(entry))) return
    await acls.remove(entry, SHORT_TIMEOUT).then(onChanged, (error: Error) => {
      throw new Error(`The new ACL is added, but the old one stays: ${error.message}`)
    })
  }
  return (
    <FormDialog
      title={entry ? 'Change an ACL' : 'Add ACLs'}
      submit={entry ? 'Replace' : 'Add'}
      onSubmit={save}
      onClose={onClose}
    >
      <TextField
        label="Principal"
        placeholder="one user or certificate subject, or * for everybody"
        value={draft.principal}
        onChange={(principal) => change({ principal })}
      />
      <div class="pair">
        <SelectField
          label="Permission"
          choices={PERMISSIONS}
          value={draft.permission}
          onChange={(permission) => change({ permission })}
        />
        <SelectField
          label="Operations of"
          choices={ROLES}
          value={draft.role}
          onChange={(role) => change({ role })}
        />
      </div>
      <ResourceFields draft={draft} change={change} />
      <TextField
        label="Only from this IP address or CIDR range"
        placeholder="any"
        value={draft.host}
        onChange={(host) => change({ host })}
      />
      {'acls' in expanded && <Summary acls={expanded.acls} isAdded />}
    </FormDialog>
  )
}

function ResourceFields(props: {
  readonly draft: AclDraft
  readonly change: (part: Partial<AclDraft>) => void
}): VNode {
  const { draft, change } = props
  const isCustom = draft.role === 'custom'
  const resource = isCustom ? draft.resource : 'topic'
  const toggle = (operation: AclOperation, isOn: boolean): void =>
    change({
      operations: isOn
        ? [...draft.operations, operation]
        : draft.operations.filter((one) => one !== operation),
    })
  // A stored ACL may have an operation that does not apply to its resource.
  const offered = new Set<AclOperation>(['all', ...OPERATIONS_BY_RESOURCE[resource], ...draft.operations])
  return (
    <>
      {isCustom && (
        <SelectField
          label="Resource"
          choices={RESOURCE_LABELS}
          value={resource}
          onChange={(type) => change({ resource: type, operations: [] })}
        />
      )}
      {resource !== 'cluster' && (
        <TextField
          label={resource === 'topic' ? 'Topics' : `${RESOURCE_LABELS[resource]} name`}
          placeholder={
            resource === 'topic' ? 'orders, shop.*, or * for all' : 'a name, a prefix*, or * for all'
          }
          value={draft.name}
          onChange={(name) => change({ name })}
        />
      )}
      {draft.role === 'consumer' && (
        <TextField
          label="Group"
          placeholder="a name, a prefix*, or empty for none"
          value={draft.group}
          onChange={(group) => change({ group })}
        />
      )}
      {isCustom && (
        <fieldset class="operations">
          <legend>Operations</legend>
          {[...offered].map((operation) => (
            <label key={operation} class="check">
              <input
                type="checkbox"
                checked={draft.operations.includes(operation)}
                onChange={(event) => toggle(operation, event.currentTarget.checked)}
              />
              {operation}
            </label>
          ))}
        </fieldset>
      )}
    </>
  )
}

export function DeleteAcl({ entry, onChanged, onClose }: EntryDialogProps<Acl>): VNode {
  const { acls } = useClient().admin
  return (
    <FormDialog
      title="Delete an ACL"
      submit="Delete the ACL"
      isDangerous
      onSubmit={() => acls.remove(entry, SHORT_TIMEOUT).then(onChanged)}
      onClose={onClose}
    >
      <p>
        {entry.permission === 'allow'
          ? 'Clients that depend on this ACL lose the permission at once.'
          : 'Without this ACL, the allow ACLs that it overrides take effect.'}
      </p>
      <Summary acls={[entry]} isAdded={false} />
    </FormDialog>
  )
}

/** Spells out the ACLs, and warns if the change takes a permission from the viewer. */
function Summary({ acls, isAdded }: { readonly acls: readonly Acl[]; readonly isAdded: boolean }): VNode {
  const { principal: own, isEnforced } = usePermissions()
  const restrictsViewer = acls.some(
    ({ principal, permission }) =>
      [own, ANY_PRINCIPAL].includes(principal) && (permission === 'deny') === isAdded,
  )
  return (
    <>
      <ul class="acl-summary" aria-label={plural(acls.length, 'ACL')}>
        {acls.map((acl) => (
          <li key={aclKey(acl)}>{printableLine(aclText(acl))}</li>
        ))}
      </ul>
      {isEnforced && restrictsViewer && (
        <p class="notice warn">This applies to you too, so you may lose access.</p>
      )}
    </>
  )
}
