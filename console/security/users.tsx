import type { VNode } from 'preact'
import { useCallback } from 'preact/hooks'
import type { UserListing } from '../../src/client/browser.ts'
import { SHORT_TIMEOUT, useClient } from '../app/client.ts'
import { usePermissions } from '../app/permissions.ts'
import { href } from '../app/route.ts'
import { Badge } from '../ui/page.tsx'
import { type Column, useSearch } from '../ui/table.tsx'
import { EntryList, Name } from './entry-list.tsx'
import { DeleteUser, PasswordDialog } from './user-dialogs.tsx'

export function Users(): VNode {
  const { users } = useClient().admin
  const { principal, cluster } = usePermissions()
  const mayAlter = cluster.includes('alter')
  const matches = useSearch()
  const columns: readonly Column<UserListing>[] = [
    {
      title: 'User',
      sortBy: ({ name }) => name,
      cell: ({ name }) => (
        <>
          <Name text={name} /> {principal === `User:${name}` && <Badge tone="plain">you</Badge>}
        </>
      ),
    },
    {
      title: 'Mechanisms',
      cell: ({ credentials }) => credentials.map(({ mechanism }) => mechanism).join(', '),
    },
    {
      title: 'Permissions',
      cell: ({ name }) => <a href={href(['access', 'acls'], { principal: `User:${name}` })}>Show ACLs</a>,
    },
  ]
  return (
    <>
      {mayAlter && !isSecureContext && (
        <div class="notice warn">
          <strong>This page cannot set passwords over plain HTTP</strong>
          The browser hashes a password, and can do so only on a page from https or a loopback address. Open
          the console there, or use “vltava user create” and “vltava user update”.
        </div>
      )}
      <EntryList
        noun="user"
        label="Users"
        load={useCallback(() => users.list(SHORT_TIMEOUT), [users])}
        columns={columns}
        keyOf={({ name }) => name}
        describe={({ name }) => name}
        matches={({ name }) => matches(name)}
        whenEmpty="A user logs in with a password. Clients with a certificate or a JWT need no user here."
        mayAlter={mayAlter}
        createLabel="Create user"
        changeLabel="Set password"
        EditDialog={isSecureContext ? PasswordDialog : null}
        DeleteDialog={DeleteUser}
      />
    </>
  )
}
