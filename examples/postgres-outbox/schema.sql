create table orders (
  id bigint generated always as identity primary key,
  customer text not null,
  item text not null
);

create table outbox (
  -- The order of a key's events. Keep the sequence's cache at 1, or sessions get their numbers out of order.
  position bigint generated always as identity primary key,
  -- Not the position, which is used again after the database is restored from a backup.
  id uuid not null default gen_random_uuid(),
  -- A row that the brokers refuse would stop the relay, so the insert fails instead.
  key text not null check (octet_length(key) between 1 and 4096),
  value jsonb not null check (octet_length(value::text) <= 100000)
);

-- The lock lasts until the commit, so the events of one key become visible in the order of their positions.
create function publish(event_key text, event_value jsonb) returns void language sql as $$
  select pg_advisory_xact_lock(1, hashtext(event_key));
  insert into outbox (key, value) values (event_key, event_value);
$$;
