// Serves Kafka's DescribeUserScramCredentials and AlterUserScramCredentials. Changes are forwarded to the active controller.

import { groupBy } from '../../base/collections.ts'
import type { Hashing } from '../../base/cpu.ts'
import {
  alterUserScramCredentialsApi,
  describeUserScramCredentialsApi,
} from '../../formats/kafka-wire/apis/security.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { alterUser } from '../../formats/protocol/security.ts'
import { keysFromSaltedPassword, SCRAM_HASHES } from '../../io/net/scram-keys.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  credentialValidationError,
  SCRAM_KEY_BYTES,
  SCRAM_MECHANISMS,
  type ScramCredential,
  type ScramMechanism,
  userNameValidationError,
} from '../../model/users.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { type EntryResult, KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { entryErrors, type Policy, perRequest } from '../serving/policy.ts'
import { controllerForwarder, describeSecurityMetadata, processEntries, SUCCESS } from './entries.ts'

const UNKNOWN_USER_ERROR: EntryResult = {
  errorCode: KAFKA_ERRORS.RESOURCE_NOT_FOUND,
  errorMessage: 'There is no such user.',
}
const DUPLICATE_RESOURCE_ERROR: EntryResult = {
  errorCode: KAFKA_ERRORS.DUPLICATE_RESOURCE,
  errorMessage: 'The request names this twice; name it once.',
}
const UNSUPPORTED_MECHANISM_ERROR: EntryResult = {
  errorCode: KAFKA_ERRORS.UNSUPPORTED_SASL_MECHANISM,
  errorMessage: `The mechanisms are ${SCRAM_MECHANISMS.join(' and ')}.`,
}

/** Kafka numbers SCRAM mechanisms from 1. */
const toMechanism = (code: number): ScramMechanism | undefined => SCRAM_MECHANISMS[code - 1]

export function addUserHandlers(router: KafkaRouter): void {
  router.handle(describeUserScramCredentialsApi, perRequest(ACTIONS.describeCluster), handleDescribeUsers)
  router.handle(alterUserScramCredentialsApi, alterUsersPolicy, handleAlterUsers)
}

function handleDescribeUsers({
  broker,
  request,
}: KafkaCall<typeof describeUserScramCredentialsApi>): ResponseOf<typeof describeUserScramCredentialsApi> {
  return describeSecurityMetadata(broker, ({ users }) => {
    const requested = request.users?.map(({ name }) => name) ?? []
    const names = requested.length === 0 ? [...users.keys()].sort() : requested
    const results = [...groupBy(names, (name) => name)].map(([user, { length }]) => {
      const credentialInfos = users.get(user)?.credentials.map(({ mechanism, iterations }) => ({
        mechanism: SCRAM_MECHANISMS.indexOf(mechanism) + 1,
        iterations,
      }))
      if (length > 1) return { user, ...DUPLICATE_RESOURCE_ERROR }
      return credentialInfos === undefined ? { user, ...UNKNOWN_USER_ERROR } : { user, credentialInfos }
    })
    return { results }
  })
}

const alterUsersPolicy: Policy<typeof alterUserScramCredentialsApi> = perRequest(
  ACTIONS.alterCluster,
  (error, { deletions, upsertions }) => {
    const names = new Set([...deletions, ...upsertions].map(({ name }) => name))
    return {
      results: entryErrors(
        [...names].map((user) => ({ user })),
        error,
      ),
    }
  },
)

/** One user's changes are atomic. Unlike in Kafka they may cover both mechanisms, so a password changes in one step. */
async function handleAlterUsers({
  broker,
  request,
}: KafkaCall<typeof alterUserScramCredentialsApi>): Promise<ResponseOf<typeof alterUserScramCredentialsApi>> {
  const forward = controllerForwarder(broker)
  const deletions = groupBy(request.deletions, ({ name }) => name)
  const upsertions = groupBy(request.upsertions, ({ name }) => name)
  const alter = async (name: string): Promise<EntryResult> => {
    const deleted = deletions.get(name) ?? []
    const upserted = upsertions.get(name) ?? []
    const named = [...deleted, ...upserted].map(({ mechanism }) => toMechanism(mechanism))
    if (named.includes(undefined)) return UNSUPPORTED_MECHANISM_ERROR
    if (new Set(named).size < named.length) return DUPLICATE_RESOURCE_ERROR
    rejectCredentialIf(userNameValidationError(name))
    const credentials = await Promise.all(
      upserted.map((each) => toCredential(broker.environment.hashing, each)),
    )
    await forward(alterUser, {
      name,
      mode: 'merge',
      credentials,
      removed: deleted.map(({ mechanism }) => toMechanism(mechanism)!),
    })
    return SUCCESS
  }
  const names = [...new Set([...deletions.keys(), ...upsertions.keys()])]
  return { results: await processEntries(names, (user) => ({ user }), alter) }
}

/** The salted password is enough to log in, so only keys derived from it leave this broker. */
async function toCredential(
  hashing: Hashing,
  upsertion: RequestOf<typeof alterUserScramCredentialsApi>['upsertions'][number],
): Promise<ScramCredential> {
  const { iterations, salt, saltedPassword } = upsertion
  const mechanism = toMechanism(upsertion.mechanism)!
  const keyBytes = SCRAM_KEY_BYTES[mechanism]
  rejectCredentialIf(
    saltedPassword.length === keyBytes
      ? null
      : `A salted password of ${mechanism} has ${keyBytes} bytes, got ${saltedPassword.length}.`,
  )
  const { storedKey, serverKey } = await keysFromSaltedPassword(
    hashing,
    SCRAM_HASHES[mechanism],
    saltedPassword,
  )
  const credential = { mechanism, iterations, salt, storedKey, serverKey }
  rejectCredentialIf(credentialValidationError(credential))
  return credential
}

function rejectCredentialIf(problem: string | null): void {
  if (problem !== null) throw new VltavaError('UNACCEPTABLE_CREDENTIAL', problem)
}
