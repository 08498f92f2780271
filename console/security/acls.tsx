import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import { printableLine } from '../../src/base/display.ts'
import { ACL_WILDCARD, type Acl, ANY_PRINCIPAL, aclKey, aclMatcher } from '../../src/model/acls.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePermissions } from '../app/permissions.ts'
import { setQuery, useRoute } from '../app/route.ts'
import { Select } from '../ui/inputs.tsx'
import { Badge } from '../ui/page.tsx'
import { type Column, useSearch } from '../ui/table.tsx'
import { AclDialog, aclText, DeleteAcl, RESOURCE_LABELS, resourceText } from './acl-dialogs.tsx'
import { EntryList, Name } from './entry-list.tsx'

const COLUMNS: readonly Column<Acl>[] = [
  {
    title: 'Principal',
    sortBy: ({ principal }) => principal,
    cell: ({ principal }) => <Name text={principal} />,
  },
  {
    title: 'Permission',
    sortBy: ({ permission }) => permission,
    cell: ({ permission }) => <Badge tone={permission === 'allow' ? 'good' : 'bad'}>{permission}</Badge>,
  },
  { title: 'Operation', sortBy: ({ operation }) => operation, cell: ({ operation }) => operation },
  { title: 'Host', cell: ({ host }) => (host === ACL_WILDCARD ? 'any' : host) },
  { title: 'Resource', sortBy: resourceText, cell: (acl) => <Name text={resourceText(acl)} /> },
]

const ANY_ACL = { principal: null, host: null, operation: null, permission: null, resource: null }

export function Acls(): VNode {
  const { acls } = useClient().admin
  const { query } = useRoute()
  const [resource, principal] = [query.get('resource') ?? '', query.get('principal')]
  const matches = useSearch()
  // As in `vltava acl list --topic`, a whole name also finds the prefixes and wildcards that apply to it.
  const appliesToName = aclMatcher({ ...ANY_ACL, name: query.get('q')?.trim() ?? '', pattern: 'match' })
  const isShown = (acl: Acl): boolean =>
    (resource === '' || acl.resource === resource) &&
    (principal === null || acl.principal === principal || acl.principal === ANY_PRINCIPAL) &&
    (matches(aclText(acl)) || ((acl.pattern === 'prefixed' || resource !== '') && appliesToName(acl)))
  return (
    <>
      {principal !== null && (
        <p class="row">
          <span>
            The ACLs for <bdi>{printableLine(principal)}</bdi> and for everybody.
          </span>
          <button type="button" class="small" onClick={() => setQuery({ principal: null })}>
            Show all
          </button>
        </p>
      )}
      <EntryList
        noun="ACL"
        label="ACLs"
        load={useCallback(() => acls.list({}, SHORT_TIMEOUT), [acls])}
        columns={COLUMNS}
        keyOf={aclKey}
        describe={aclText}
        matches={isShown}
        filters={
          <Select<string>
            label="Type of resource"
            choices={{ '': 'All resources', ...RESOURCE_LABELS }}
            value={resource}
            onChange={(type) => setQuery({ resource: type, page: null })}
          />
        }
        whenEmpty="With the authorizer on, only super users may do anything that no ACL allows, unless allow.everyone.if.no.acl.found is true."
        mayAlter={usePermissions().cluster.includes('alter')}
        createLabel="Add ACLs"
        EditDialog={AclDialog}
        DeleteDialog={DeleteAcl}
      />
    </>
  )
}
