import pytest

from scaler.change.commit import find_plain_secrets


@pytest.mark.parametrize("line", ["x_encryption_key: zqx9f8e7d", 'kubelet_environment: ["LICENSE_KEY=zqx9f8e7d"]'])
def test_a_key_is_found_by_its_name(line):
    assert [secret for secret in find_plain_secrets(line) if "zqx9f8e7d" in secret]


@pytest.mark.parametrize("line", ["ssh_jump_key: ~/.ssh/jump", "etcd_client: {key: /etc/etcd/member.key}"])
def test_the_path_of_a_key_is_no_secret(line):
    assert find_plain_secrets(line) == set()
