// lib/pq or pgx, as its argument says. The Go code of docs/clients.md is appended. __init__.py says what it does.
package main

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"net"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v4"
	"github.com/jackc/pgx/v4/pgxpool"
	"github.com/lib/pq"
	"golang.org/x/sys/unix"
)

var table = os.Getenv("TABLE")

type database interface {
	commit(statement string, parameters ...any) error
	read(query string, parameter int, answer *string) error // Outside a transaction.
}

type withPq struct{ *sql.DB }

func (db withPq) commit(statement string, parameters ...any) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err = tx.Exec(statement, parameters...); err != nil {
		return err
	}
	return tx.Commit()
}

func (db withPq) read(query string, parameter int, answer *string) error {
	return db.QueryRow(query, parameter).Scan(answer)
}

type withPgx struct{ *pgxpool.Pool }

func (db withPgx) commit(statement string, parameters ...any) error {
	_, err := db.Exec(context.Background(), statement, parameters...)
	return err
}

func (db withPgx) read(query string, parameter int, answer *string) error {
	return db.QueryRow(context.Background(), query, parameter).Scan(answer)
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func request(db database, worker, id int) (string, error) {
	note, answer := fmt.Sprint("note ", id), ""
	if err := db.commit("INSERT INTO "+table+" VALUES ($1, $2)", id, note); err != nil {
		return "", err
	}
	fmt.Println("wrote", id)
	// The statements have the same types, so only the answer shows that one was run for the other.
	for column, expected := range map[string]string{"note": note, "id::text": fmt.Sprint(id)} {
		if err := db.read("SELECT "+column+" FROM "+table+" WHERE id = $1", id, &answer); err != nil {
			return "", err
		}
		if answer != expected {
			return fmt.Sprintf("wrong %d %q instead of %q", worker, answer, expected), nil
		}
	}
	err := db.read("SELECT server($1)", worker, &answer)
	return fmt.Sprintf("ok %d %s", worker, answer), err
}

func work(db database, worker int) {
	burst, pause := must(strconv.Atoi(os.Getenv("BURST"))), must(time.ParseDuration(os.Getenv("PAUSE_MS")+"ms"))
	for number := 0; ; number++ {
		outcome, err := request(db, worker, 2*number+worker)
		if err != nil {
			outcome = fmt.Sprintf("error %d %q", worker, err)
		}
		fmt.Println(outcome)
		if number >= burst {
			time.Sleep(pause)
		}
	}
}

func main() {
	var db database
	if os.Args[1] == "pq" {
		db = withPq{must(openDB())}
	} else {
		db = withPgx{must(openPool(context.Background()))}
	}
	for _, step := range []string{"CREATE TABLE %s (id int PRIMARY KEY)", "ALTER TABLE %s ADD note text"} {
		if err := db.commit(fmt.Sprintf(step, table)); err != nil {
			panic(err)
		}
	}
	go work(db, 1)
	work(db, 0)
}
