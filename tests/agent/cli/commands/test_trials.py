"""Trials with a fake agent. See tests/agent/features/trials for the rest."""


def test_the_warnings_of_an_abort_are_shown(run, fake_agent):
    fake_agent.answers["/v1/trials"] = {"trials": [{"id": "ab:1"}]}
    fake_agent.answers["/v1/trials/ab%3A1/abort"] = {"edit": "ab:2", "warnings": [{"message": "the sessions remain"}]}
    assert "the sessions remain" in run("config", "rollout", "--abort").stderr


def test_continuing_one_of_two_trials_requires_its_id_and_names_the_other(run, fake_agent):
    fake_agent.answers["/v1/trials"] = {"trials": [{"id": "ab:1", "keys": ["overrides"]}, {"id": "cd:1", "keys": ["defaults"]}]}
    fake_agent.answers["/v1/trials/ab%3A1/continue"] = {"edit": "ab:2", "warnings": []}
    assert run("config", "rollout", "--continue").exit_code == 4
    assert {method for method, _ in fake_agent.requests} == {"GET"}
    messages = run("config", "rollout", "ab:1", "--continue").stderr
    assert "trial cd:1 of defaults is aborted" in messages and "overrides" not in messages
