#!/bin/sh
# A register in PostgreSQL. Usage: postgresql.sh SETTINGS create CELL VALUE, or
# postgresql.sh SETTINGS read CELL.
#
# SETTINGS is a file of mode 0600 with libpq's variables, such as PGHOST=NAME, PGUSER=NAME and
# PGPASSWORD=SECRET. The user needs SELECT and INSERT on this table:
#
#   CREATE TABLE raftvip_cells (cell text PRIMARY KEY, value text NOT NULL);
set -eu
set -a
PGCLIENTENCODING=UTF8
PGCONNECT_TIMEOUT=2 # raftvip waits for 5 s, in which libpq must get past a dead host
PGTARGETSESSIONATTRS=read-write # a replica may lag
. "$1"
set +a

case $2 in
create)
	# A pooler keeps only a transaction in one session. The result is printed after the commit.
	sql="BEGIN;
		SET LOCAL synchronous_commit = on;
		WITH won AS (INSERT INTO raftvip_cells VALUES (:'cell', :'value') ON CONFLICT DO NOTHING RETURNING 1)
		SELECT CASE count(*) WHEN 1 THEN 'created' ELSE 'exists' END AS result FROM won \\gset
		COMMIT;
		\\echo :result"
	;;
read) sql="SELECT coalesce((SELECT 'found ' || value FROM raftvip_cells WHERE cell = :'cell'), 'absent');" ;;
*) exit 2 ;;
esac
printf '%s\n' "$sql" | psql --no-psqlrc --no-password --quiet --tuples-only --no-align \
	--set=ON_ERROR_STOP=1 --set=cell="$3" --set=value="${4-}"
