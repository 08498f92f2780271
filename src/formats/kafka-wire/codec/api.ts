// Describes one API of Kafka's protocol: its key, the versions that Vltava supports, and the schemas of its request and response.
import { type Decoded, type Encodable, type Field, type Fields, type Struct, struct } from './types.ts'

export interface KafkaApi<Request extends Field = Field, Response extends Field = Field> {
  readonly key: number
  readonly name: string
  readonly minVersion: number
  readonly maxVersion: number
  readonly advertisedMinVersion: number
  /** The first version with compact lengths and tagged fields. */
  readonly flexibleFrom: number
  readonly request: Request
  readonly response: Response
}

/** Fields that the request's version lacks have their default value. */
export type RequestOf<Api extends KafkaApi> = Decoded<Api['request']>
/** The encoder drops fields that the request's version lacks. */
export type ResponseOf<Api extends KafkaApi> = Encodable<Api['response']>

export function defineKafkaApi<Request extends Fields, Response extends Fields>(definition: {
  readonly key: number
  readonly name: string
  readonly versions: readonly [min: number, max: number]
  readonly advertisedMinVersion?: number
  readonly flexibleFrom: number
  readonly request: Request
  readonly response: Response
}): KafkaApi<Struct<Request>, Struct<Response>> {
  const [minVersion, maxVersion] = definition.versions
  return {
    key: definition.key,
    name: definition.name,
    minVersion,
    maxVersion,
    advertisedMinVersion: definition.advertisedMinVersion ?? minVersion,
    flexibleFrom: definition.flexibleFrom,
    request: struct(definition.request),
    response: struct(definition.response),
  }
}
