// JDBC and HikariCP, with the properties in the file that is its argument. __init__.py says what it does.
import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.concurrent.locks.LockSupport;

class HikariApp {
    static final String TABLE = System.getenv("TABLE");

    static String ask(Connection connection, String query, int parameter) throws SQLException {
        try (var statement = connection.prepareStatement(query)) {
            statement.setInt(1, parameter);
            var rows = statement.executeQuery();
            return rows.next() ? rows.getString(1) : null;
        }
    }

    static String request(Connection connection, int worker, int id) throws SQLException {
        connection.setAutoCommit(false);
        try (var statement = connection.prepareStatement("INSERT INTO " + TABLE + " VALUES (?, ?)")) {
            statement.setInt(1, id);
            statement.setString(2, "note " + id);
            statement.executeUpdate();
        }
        connection.commit();
        System.out.println("wrote " + id);
        connection.setAutoCommit(true);
        var answer = ask(connection, "SELECT note FROM " + TABLE + " WHERE id = ?", id) + ", "
            + ask(connection, "SELECT id::text FROM " + TABLE + " WHERE id = ?", id);
        if (!answer.equals("note " + id + ", " + id)) {
            return "wrong " + worker + " " + id + ": " + answer;
        }
        return "ok " + worker + " " + ask(connection, "SELECT server(?)", worker);
    }

    static void work(HikariDataSource pool, int worker) {
        for (int number = 0;; number++) {
            try (var connection = pool.getConnection()) {
                System.out.println(request(connection, worker, 2 * number + worker));
            } catch (SQLException error) {
                System.out.println("error " + worker + " " + error.toString().replace('\n', ' '));
            }
            if (number >= Integer.parseInt(System.getenv("BURST"))) {
                LockSupport.parkNanos(Long.parseLong(System.getenv("PAUSE_MS")) * 1_000_000);
            }
        }
    }

    public static void main(String[] arguments) throws SQLException {
        var config = new HikariConfig(arguments[0]);
        config.setPassword(System.getenv("PGPASSWORD"));
        config.setMaximumPoolSize(2);
        var pool = new HikariDataSource(config);
        try (var connection = pool.getConnection(); var statement = connection.createStatement()) {
            statement.execute("CREATE TABLE " + TABLE + " (id int PRIMARY KEY)");
            statement.execute("ALTER TABLE " + TABLE + " ADD note text");
        }
        new Thread(() -> work(pool, 1)).start();
        work(pool, 0);
    }
}
