//go:build unix && cgo

package sqlite

import (
	"context"
	"database/sql"
	"testing"

	_ "github.com/mattn/go-sqlite3"
)

// Without a rowid, the table is ordered by key and so are equal values in each index, as in gstate.
const schema = `
CREATE TABLE accounts (
	key TEXT PRIMARY KEY, email TEXT, name TEXT, team TEXT, plan TEXT,
	created INTEGER, balance INTEGER, logins INTEGER, verified INTEGER
) STRICT, WITHOUT ROWID;
CREATE UNIQUE INDEX by_email ON accounts (email);
CREATE INDEX by_team ON accounts (team);
CREATE INDEX by_plan ON accounts (plan);
CREATE INDEX by_created ON accounts (created);
PRAGMA temp_store = MEMORY;`

const (
	selectRows = "SELECT * FROM accounts "
	insertRow  = "INSERT INTO accounts VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9) "
)

// sqliteStore has one connection, and prepares each statement once. Its calls have no cancellable context, for
// which the driver would do extra work.
type sqliteStore struct {
	conn     *sql.Conn
	prepared map[string]*sql.Stmt
	tb       testing.TB
}

func openSQLite(tb testing.TB) store {
	db, err := sql.Open("sqlite3", ":memory:?_mutex=no")
	check(tb, err)
	tb.Cleanup(func() { check(tb, db.Close()) })
	conn, err := db.Conn(context.Background())
	check(tb, err)
	tb.Cleanup(func() { check(tb, conn.Close()) })
	_, err = conn.ExecContext(context.Background(), schema)
	check(tb, err)
	return sqliteStore{conn, map[string]*sql.Stmt{}, tb}
}

func (s sqliteStore) statement(text string) (*sql.Stmt, error) {
	statement, known := s.prepared[text]
	if known {
		return statement, nil
	}
	statement, err := s.conn.PrepareContext(context.Background(), text)
	if err != nil {
		return nil, err
	}
	s.prepared[text] = statement
	s.tb.Cleanup(func() { check(s.tb, statement.Close()) })
	return statement, nil
}

// exec returns the number of rows that the statement has changed.
func (s sqliteStore) exec(text string, arguments ...any) (int64, error) {
	statement, err := s.statement(text)
	if err != nil {
		return 0, err
	}
	result, err := statement.Exec(arguments...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func (s sqliteStore) write(text string, r row) (int64, error) {
	return s.exec(text, r.key, r.Email, r.Name, r.Team, r.Plan, r.Created, r.Balance, r.Logins, r.Verified)
}

func (s sqliteStore) query(text string, arguments ...any) ([]row, error) {
	statement, err := s.statement(text)
	if err != nil {
		return nil, err
	}
	cursor, err := statement.Query(arguments...)
	if err != nil {
		return nil, err
	}
	defer cursor.Close()
	var rows []row
	var r row
	for cursor.Next() {
		err := cursor.Scan(&r.key, &r.Email, &r.Name, &r.Team, &r.Plan, &r.Created, &r.Balance, &r.Logins, &r.Verified)
		if err != nil {
			return nil, err
		}
		rows = append(rows, r)
	}
	return rows, cursor.Err()
}

func (s sqliteStore) load(rows []row) error {
	for _, r := range rows {
		err := s.insert(r)
		if err != nil {
			return err
		}
	}
	_, err := s.exec("ANALYZE")
	return err
}

func (sqliteStore) settle() error { return nil }

func (s sqliteStore) all() ([]row, error) { return s.query(selectRows + "ORDER BY key") }

func (s sqliteStore) get(key string) ([]row, error) { return s.query(selectRows+"WHERE key = ?", key) }

func (s sqliteStore) put(r row) error {
	_, err := s.write(insertRow+`ON CONFLICT (key) DO UPDATE
		SET (email, name, team, plan, created, balance, logins, verified) = (?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)`, r)
	return err
}

func (s sqliteStore) insert(r row) error {
	_, err := s.write(insertRow, r)
	return err
}

func (s sqliteStore) addToBalance(key string, amount int64) error {
	_, err := s.exec("UPDATE accounts SET balance = balance + ? WHERE key = ?", amount, key)
	return err
}

func (s sqliteStore) delete(key string) error {
	_, err := s.exec("DELETE FROM accounts WHERE key = ?", key)
	return err
}

func (s sqliteStore) inTeam(team string) ([]row, error) {
	return s.query(selectRows+"WHERE team = ? ORDER BY key", team)
}

func (s sqliteStore) createdSince(since int64) ([]row, error) {
	return s.query(selectRows+"WHERE created >= ? ORDER BY created, key LIMIT 20", since)
}

func (s sqliteStore) withEmailOrTeam(email, team string) ([]row, error) {
	return s.query(selectRows+"WHERE email = ? OR team = ? ORDER BY key", email, team)
}

func (s sqliteStore) countOnPlan(plan string) (count int64, err error) {
	statement, err := s.statement("SELECT count(*) FROM accounts WHERE plan = ?")
	if err != nil {
		return 0, err
	}
	err = statement.QueryRow(plan).Scan(&count)
	return count, err
}

func (s sqliteStore) signUp(r row) (int64, error) {
	return s.write(insertRow+"ON CONFLICT (email) DO NOTHING", r)
}

func (s sqliteStore) setLogins(logins int) (int64, error) {
	return s.exec("UPDATE accounts SET logins = ?1 WHERE logins <> ?1", logins)
}
