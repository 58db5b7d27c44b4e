# shellcheck shell=bash disable=SC2016,SC2034 # The pgbouncer hook reads the variables that are set here.
# Part of the pgbouncer hook: keeps database names data. With `*`, any client can make PgBouncer list any name.
#
# Only awk sees a name as it is, and awk does all work that grows with the number of databases. The shell gets a
# WORD: the name as the console takes it, on one line, with the escapes of `printf %b`.

# Runs the awk PROGRAM with these functions.
run_awk() { # PROGRAM [FILE]
    awk '
        function replace(text, old, new,    at, done) {
            for (; (at = index(text, old)); text = substr(text, at + 1)) done = done substr(text, 1, at - 1) new
            return done text
        }
        function escape(text) {
            if (text !~ /[\\\n\036\037]/) return text
            text = replace(replace(text, "\\", "\\\\"), "\n", "\\n")
            return replace(replace(text, "\036", "\\x1e"), "\037", "\\x1f")
        }
        # Empty if the console would refuse it: an argument has at most 63 bytes, quotes included.
        function word(name) {
            if (name !~ /^[0-9A-Za-z_]+$/) name = "\"" replace(name, "\"", "\"\"") "\""
            return length(name) < 64 ? escape(name) : ""
        }
        '"$1" "${@:2}"
}

# Unlike `read` and `mapfile`, this does not take a long text from a pipe byte by byte.
split_text() { # ARRAY SEPARATOR TEXT
    local - IFS=$2
    local -n split_result=$1
    set -f
    # shellcheck disable=SC2206
    split_result=($3)
}

# Appends `COMMAND WORD;` to `statements` for each WORD.
add_commands() { # COMMAND WORD...
    local lines
    (($# > 1)) || return 0
    printf -v lines "$1 %s;\n" "${@:2}"
    statements+=$lines
}

# Sets `share` to every COUNT-th WORD, from INDEX on.
take_share() { # INDEX COUNT WORD...
    local all=("${@:3}") i
    share=()
    for ((i = $1; i < ${#all[@]}; i += $2)); do
        share+=("${all[i]}")
    done
}
